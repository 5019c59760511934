//! Delaying the packets between hosts, TCP handshakes included.
//!
//! Hosts are routed to each other through this process's namespace, where a netfilter queue holds
//! each packet for half a round trip. Traffic between this process and a host is not delayed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use nfq::{Queue, Verdict};

use super::hosts::{Host, HostError, run};

/// How often the queue is polled, which bounds the error of a delay.
const RESOLUTION: Duration = Duration::from_micros(100);
/// The capacity of a netfilter queue, which limits the packets in flight in one direction.
const MAX_PACKETS: u32 = 1 << 16;

/// Adds the delay `round_trip(from, to)` between each pair of hosts, until this process exits. It
/// is called for each packet, so the delays may change.
pub fn separate(
    hosts: &[Host],
    round_trip: impl Fn(usize, usize) -> Duration + Send + 'static,
) -> Result<(), HostError> {
    let failed = |error: io::Error| HostError::Failed {
        what: "setting up a netfilter queue".into(),
        said: error.to_string(),
    };
    for (setting, value) in
        [("ip_forward", "1"), ("conf/all/send_redirects", "0"), ("conf/hub/send_redirects", "0")]
    {
        fs::write(format!("/proc/sys/net/ipv4/{setting}"), value).map_err(failed)?;
    }
    let (mut queue, mut routes) = (Queue::open().map_err(failed)?, Vec::new());
    for (i, from) in hosts.iter().enumerate() {
        for (j, to) in hosts.iter().enumerate().filter(|(j, _)| *j != i) {
            let number = routes.len() as u16;
            routes.push((i, j));
            queue.bind(number).map_err(failed)?;
            queue.set_copy_range(number, 0).map_err(failed)?;
            queue.set_queue_max_len(number, MAX_PACKETS).map_err(failed)?;
            from.route_through_hub(to)?;
            let (from, to) = (&from.address, &to.address);
            let rule = format!("-A FORWARD -s {from} -d {to} -j NFQUEUE --queue-num {number}");
            run("iptables", &rule.split(' ').collect::<Vec<_>>())?;
        }
    }
    queue.set_nonblocking(true);
    thread::spawn(move || {
        let delay = |number: usize| round_trip(routes[number].0, routes[number].1) / 2;
        if let Err(error) = delay_packets(queue, delay) {
            log::error!("packets between hosts are no longer delivered: {error}");
        }
    });
    Ok(())
}

fn delay_packets(mut queue: Queue, delay: impl Fn(usize) -> Duration) -> io::Result<()> {
    let mut held = BTreeMap::new();
    for turn in 0_u64.. {
        match queue.recv() {
            Ok(mut packet) => {
                packet.set_verdict(Verdict::Accept);
                let due = Instant::now() + delay(packet.get_queue_num().into());
                held.insert((due, turn), packet);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => thread::sleep(RESOLUTION),
            Err(error) => return Err(error),
        }
        while let Some(first) = held.first_entry().filter(|it| it.key().0 <= Instant::now()) {
            queue.verdict(first.remove())?;
        }
    }
    Ok(())
}
