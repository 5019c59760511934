//! Sets up a real etcd cluster, for comparison with gryadka.

use std::path::Path;
use std::process::Command;

use super::{Cluster, ClusterError, Node, Process};

/// Configures etcd nodes `n1`, `n2`, ... with the v2 API, one per IP address, without starting
/// them. Their data and logs go in `directory`. Node i serves clients at `base_port` + i, and peers
/// 100 ports higher. `program` returns the command for a zero-based node index, and this function
/// adds the arguments.
pub fn etcd(
    addresses: &[impl AsRef<str>],
    base_port: u16,
    directory: &Path,
    program: impl Fn(usize) -> Command,
) -> Result<Cluster, ClusterError> {
    etcd_with_flags(addresses, base_port, directory, &["--enable-v2"], program)
}

/// Configures nodes as [`etcd`] does, with `flags` in place of `--enable-v2`, which etcd 3.6 lacks.
pub fn etcd_with_flags(
    addresses: &[impl AsRef<str>],
    base_port: u16,
    directory: &Path,
    flags: &[&str],
    program: impl Fn(usize) -> Command,
) -> Result<Cluster, ClusterError> {
    let url = |number: usize, offset: u16| {
        let port = usize::from(base_port + offset) + number;
        format!("http://{}:{port}", addresses[number - 1].as_ref())
    };
    let members = (1..=addresses.len()).map(|number| format!("n{number}={}", url(number, 100)));
    let members = members.collect::<Vec<String>>().join(",");
    let node = |number: usize| -> Result<Node, ClusterError> {
        let (name, client, peer) = (format!("n{number}"), url(number, 0), url(number, 100));
        let mut etcd = program(number - 1);
        etcd.current_dir(directory).args(flags).args(["--log-level", "error"]);
        etcd.args(["--name", &name, "--data-dir", &name]);
        etcd.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        etcd.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        etcd.args(["--initial-cluster", &members]);
        let process = Process::new(etcd, &directory.join(format!("{name}.log")))?;
        Ok(Node { name, url: Some(client), admin_url: None, process, store: None })
    };
    Ok(Cluster { nodes: (1..=addresses.len()).map(node).collect::<Result<_, _>>()? })
}
