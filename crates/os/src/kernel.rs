//! Calls to the kernel that need unsafe code.

use std::io;
use std::os::fd::BorrowedFd;

/// Turns transparent huge pages off for this process and its children. Where they are `always` on,
/// each touched byte would keep 2 MiB, which doubles a node's memory.
pub fn disable_huge_pages() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        let [on, unused]: [libc::c_ulong; 2] = [1, 0];
        // SAFETY: this option takes four integers, and no pointer.
        if unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, on, unused, unused, unused) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// The machine's memory, for a process that cannot read `/proc/meminfo`; see sysconf(3).
pub fn physical_memory_bytes() -> Option<u64> {
    // SAFETY: it takes an integer, and has no effect.
    let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    value(libc::_SC_PHYS_PAGES)?.checked_mul(value(libc::_SC_PAGESIZE)?)
}

/// The first words of a socket's `struct tcp_info`; see tcp(7). `None` if the system has fewer, as
/// emulators and old kernels do.
pub fn tcp_info<const WORDS: usize>(socket: BorrowedFd<'_>) -> Option<[u32; WORDS]> {
    #[cfg(target_os = "linux")]
    {
        use std::os::fd::AsRawFd;

        let mut words = [0_u32; WORDS];
        let wanted = libc::socklen_t::try_from(size_of_val(&words)).ok()?;
        let mut length = wanted;
        let (socket, buffer) = (socket.as_raw_fd(), words.as_mut_ptr().cast());
        // SAFETY: the descriptor is open, the kernel writes at most `length` bytes to `words`, and
        // any bytes are valid words.
        let status = unsafe {
            libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, buffer, &mut length)
        };
        (status == 0 && length == wanted).then_some(words)
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = socket;
        None
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn a_short_response_counts_as_none() {
        const LISTEN: u8 = 10;
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(tcp_info(socket.as_fd()).map(|[word]| word.to_ne_bytes()[0]), Some(LISTEN));
        assert_eq!(tcp_info::<1024>(socket.as_fd()), None);
    }
}
