//! Hosts on this machine: network namespaces that a bridge joins. To a server each is a
//! machine with an address of its own, and a packet between two of them can be dropped.
//!
//! They belong to a process in namespaces of its own ([`isolated`]), and are gone with it
//! however it ends, with all that it has started.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::process::{Command, Stdio};

/// Why there are no hosts.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// A program cannot be started.
    #[error("{program}: {error}; apt-get install iproute2 iptables")]
    Program {
        /// Which one.
        program: &'static str,
        /// What the system says.
        error: io::Error,
    },
    /// It did not do what it was told.
    #[error("{what} failed: {said}")]
    Failed {
        /// What it was told.
        what: String,
        /// What it printed.
        said: String,
    },
}

/// The command of a program that may make hosts. It has namespaces of its own for
/// processes, mounts and the network; when it ends, or who started it, so does all in them.
/// Who is not root needs a kernel that gives user namespaces to everybody, as that of
/// Debian does.
pub fn isolated(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command.arg(program);
    command
}

/// One of them.
#[derive(Clone, Debug)]
pub struct Host {
    /// Its IP address.
    pub address: String,
    namespace: String,
}

/// What is dropped of what a host and others say to each other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// All of it.
    Both,
    /// What it hears.
    In,
    /// What it says.
    Out,
}

impl Host {
    /// Makes so many, at 198.18.0.1 and above (RFC 2544: never routed). The process that
    /// calls this, which must be an [`isolated`] one, is at 198.18.0.254.
    pub fn make(count: u8) -> Result<Vec<Host>, HostError> {
        // Names of namespaces are files there, and others may have the same.
        run("mount", &["-t", "tmpfs", "none", "/run"])?;
        for line in [
            "link set lo up",
            "link add hub type bridge",
            "addr add 198.18.0.254/24 dev hub",
            "link set hub up",
        ] {
            ip(line)?;
        }
        (1..=count).map(Host::make_one).collect()
    }

    fn make_one(number: u8) -> Result<Host, HostError> {
        let (namespace, address) = (format!("r{number}"), format!("198.18.0.{number}"));
        for line in [
            format!("netns add {namespace}"),
            format!("link add hub{number} type veth peer name eth0 netns {namespace}"),
            format!("link set hub{number} master hub up"),
            format!("-n {namespace} addr add {address}/24 dev eth0"),
            format!("-n {namespace} link set eth0 up"),
            format!("-n {namespace} link set lo up"),
        ] {
            ip(&line)?;
        }
        Ok(Host { address, namespace })
    }

    /// Sends its packets for another host through this process's namespace.
    pub(super) fn route_through_hub(&self, to: &Host) -> Result<(), HostError> {
        ip(&format!("-n {} route add {} via 198.18.0.254", self.namespace, to.address))
    }

    /// The command of a program that runs there.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace]).arg(program);
        command
    }

    /// Drops what it and others say to each other from now on.
    pub fn cut_off<'a>(
        &self,
        others: impl IntoIterator<Item = &'a Host>,
        direction: Direction,
    ) -> Result<(), HostError> {
        let mut rules = Vec::new();
        for Host { address, .. } in others {
            if direction != Direction::Out {
                rules.push(format!("-A INPUT -s {address} -j DROP"));
            }
            if direction != Direction::In {
                rules.push(format!("-A OUTPUT -d {address} -j DROP"));
            }
        }
        self.filter(&rules)
    }

    /// Drops nothing any more.
    pub fn heal(&self) -> Result<(), HostError> {
        self.restore(&[], &[])
    }

    /// Adds rules to its packet filter, in the words of `iptables`: all of them at once, and
    /// by one process, which takes less of the time that is measured.
    pub fn filter(&self, rules: &[String]) -> Result<(), HostError> {
        self.restore(&["--noflush"], rules)
    }

    fn restore(&self, options: &[&str], rules: &[String]) -> Result<(), HostError> {
        let before = ["netns", "exec", &self.namespace, "iptables-restore", "-w"];
        let rules: String = rules.iter().map(|rule| format!("{rule}\n")).collect();
        run_with("ip", &[&before, options].concat(), &format!("*filter\n{rules}COMMIT\n"))
    }
}

fn ip(line: &str) -> Result<(), HostError> {
    run("ip", &line.split(' ').collect::<Vec<_>>())
}

/// Runs a program of the system to its end.
pub(super) fn run(program: &'static str, arguments: &[&str]) -> Result<(), HostError> {
    run_with(program, arguments, "")
}

/// The same, with something to read.
fn run_with(program: &'static str, arguments: &[&str], input: &str) -> Result<(), HostError> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let output = command.spawn().and_then(|mut child| {
        // Whoever does not read it says why.
        let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
        child.wait_with_output()
    });
    let output = output.map_err(|error| HostError::Program { program, error })?;
    match output.status.success() {
        true => Ok(()),
        false => {
            let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            Err(HostError::Failed { what: format!("{program} {}", arguments.join(" ")), said })
        }
    }
}
