//! Nodes that are started over ssh: real sshd processes on loopback addresses,
//! one for each host, with keys of the test's own.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::json;
use tempfile::TempDir;

use crate::support::{
    Process, get, own_address, program, require, start, use_programs, wait_until,
    with_long_timeouts, write,
};

const SSH_PORT: u16 = 8022;

/// Three hosts, each an address with an sshd.
struct Hosts {
    dir: TempDir,
    addresses: Vec<String>,
    /// They end with the test.
    _servers: Vec<Process>,
}

fn keygen(path: &Path) {
    let mut command = Command::new(require("ssh-keygen"));
    command.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(path);
    assert!(command.stdin(Stdio::null()).status().expect("ssh-keygen").success());
}

/// As root, sshd needs a user and a directory that only its installation creates. It gets both in
/// a mount namespace.
fn sshd() -> Command {
    const PREPARE: &str = r#"mount -t tmpfs none /run && mkdir -m 755 /run/sshd &&
        { cat /etc/passwd; echo sshd:x:65534:65534::/run/sshd:/bin/false; } >/run/passwd &&
        mount --bind /run/passwd /etc/passwd && exec "$0" "$@""#;
    if !rustix::process::geteuid().is_root() {
        return Command::new(require("sshd"));
    }
    let mut command = crate::support::with_own_mounts();
    command.args(["sh", "-c", PREPARE]).arg(require("sshd"));
    command
}

impl Drop for Hosts {
    /// The nodes are not children of the test, and would outlive its failure.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.run(&["--stop", "remote.json"]);
        }
    }
}

impl Hosts {
    fn start() -> Hosts {
        // The script writes deployment files beside itself.
        let dir = crate::support::checkout();
        let at = |name: &str| dir.path().join(name);
        keygen(&at("host_key"));
        keygen(&at("user_key"));
        fs::copy(at("user_key.pub"), at("authorized_keys")).unwrap();
        let addresses: Vec<String> = (0..3).map(|_| own_address()).collect();
        let server = |address: &String| {
            let config = at(&format!("sshd-{address}"));
            // The default key exchange would take most of the CPU time of this test.
            let text = format!(
                "ListenAddress {address}:{SSH_PORT}\nHostKey {}\nAuthorizedKeysFile {}\n\
                 PidFile none\nStrictModes no\nUsePAM no\nPasswordAuthentication no\n\
                 KexAlgorithms curve25519-sha256\n",
                at("host_key").display(),
                at("authorized_keys").display()
            );
            fs::write(&config, text).unwrap();
            let mut command = sshd();
            command.args(["-D", "-e", "-f"]).arg(&config);
            start(command, &at(&format!("sshd-{address}.log")))
        };
        let servers = addresses.iter().map(server).collect();
        for address in &addresses {
            wait_until("sshd listens", || TcpStream::connect((&**address, SSH_PORT)).is_ok());
        }
        let text = format!(
            "Host *\n  Port {SSH_PORT}\n  IdentityFile {}\n  IdentitiesOnly yes\n  \
             StrictHostKeyChecking no\n  UserKnownHostsFile /dev/null\n  LogLevel ERROR\n",
            at("user_key").display()
        );
        fs::write(at("ssh_config"), text).unwrap();
        Hosts { dir, addresses, _servers: servers }
    }

    /// A cluster of a node on each host.
    fn cluster_file(&self) -> PathBuf {
        let mut file = json!({ "cluster": "remote", "nodes": {}, "replicas": {} });
        for (i, address) in self.addresses.iter().enumerate() {
            file["nodes"][format!("r{i}")] = json!({ "chaos": true, "listen": {
                "client": format!("{address}:8001"),
                "peer": format!("{address}:8101"),
                "admin": format!("{address}:8201"),
            }});
            file["replicas"][format!("r{i}")] = json!({ "node": format!("r{i}"), "id": i + 1 });
        }
        let (path, file) = (self.dir.path().join("remote.json"), with_long_timeouts(file));
        fs::write(&path, serde_json::to_string_pretty(&file).unwrap()).unwrap();
        path
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(self.dir.path().join("bin/autoconfig_remote_servers.sh"));
        command.args(arguments).current_dir(self.dir.path());
        command.env("SSH_CONFIG", self.dir.path().join("ssh_config"));
        command.env("REMOTE_DIR", self.dir.path().join("remote"));
        use_programs(&mut command);
        command.output().unwrap()
    }

    fn must(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments:?}: {said}{complaint}");
        assert!(!complaint.contains("No such file"), "{arguments:?}: {complaint}");
        said
    }
}

/// The process of a node, by what it says of itself.
fn pid(address: &str) -> u64 {
    get(&format!("http://{address}:8001/version")).json()["pid"].as_u64().expect("a number")
}

#[test]
fn nodes_are_started_over_ssh_once_and_stopped() {
    let hosts = Hosts::start();
    let file = hosts.cluster_file();
    let file = file.to_str().unwrap();
    let plan = hosts.must(&["--dry-run", file]);
    for (i, address) in hosts.addresses.iter().enumerate() {
        let copies = format!("r{i}: {address}: copy {} and", program("gryadka").display());
        assert!(plan.contains(&copies), "{plan}");
    }
    assert!(TcpStream::connect((&*hosts.addresses[0], 8001)).is_err(), "a plan starts nothing");
    let said = hosts.must(&[file]);
    assert!(said.contains("version 1 at 3 nodes"), "{said}");
    let url = format!("http://{}:8001/k", hosts.addresses[0]);
    write(&url, b"v");
    let pids: Vec<u64> = hosts.addresses.iter().map(|address| pid(address)).collect();
    // Again: what runs stays as it is.
    hosts.must(&[file]);
    let again: Vec<u64> = hosts.addresses.iter().map(|address| pid(address)).collect();
    assert_eq!(pids, again);
    let said = hosts.must(&["--stop", file]);
    assert_eq!(said, "r0 is stopped\nr1 is stopped\nr2 is stopped\n");
    assert!(TcpStream::connect((&*hosts.addresses[0], 8001)).is_err());
    let said = hosts.must(&["--stop", file]);
    assert_eq!(said, "r0 does not run\nr1 does not run\nr2 does not run\n");
    // And once more, with the data of before.
    hosts.must(&[file]);
    assert_eq!(get(&url).text(), "v");
    // A matrix of the wrong size is not a failed start.
    fs::write(hosts.dir.path().join("small"), "0\n").unwrap();
    let refused = hosts.run(&[file, "small"]);
    let complaint = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{complaint}");
    assert!(complaint.ends_with("the nodes run, but the matrix was not set\n"), "{complaint}");
    hosts.must(&["--stop", file]);
    // A node that died leaves its PID file behind. No process has this PID.
    fs::write(hosts.dir.path().join("remote/r0/node.pid"), "4194305\n").unwrap();
    assert!(hosts.must(&["--stop", file]).starts_with("r0 does not run\n"));
    assert_eq!(hosts.run(&["--frobnicate"]).status.code(), Some(2));
}
