//! Simulated hosts: network namespaces joined by a bridge. To a server, each looks like a machine
//! with its own address, and packets between two hosts can be dropped.
//!
//! The hosts belong to a process that has its own namespaces ([`isolated`]). They and everything
//! that runs on them disappear with that process, even if it crashes.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::process::{Command, Stdio};

/// Why hosts could not be created or configured.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// A program cannot be started.
    #[error("{program}: {error}; apt-get install iproute2 iptables")]
    Program {
        /// The program's name.
        program: &'static str,
        /// The underlying error.
        error: io::Error,
    },
    /// A command or a setup step failed.
    #[error("{what} failed: {said}")]
    Failed {
        /// The command line or the step.
        what: String,
        /// The error output.
        said: String,
    },
}

/// Returns a command that runs `program` in its own PID, mount and network namespaces, where it may
/// create hosts. Everything in them exits when the program or its parent does. Users other than
/// root need a kernel that allows unprivileged user namespaces, as Debian's does.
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

/// A simulated host, which is a network namespace.
#[derive(Clone, Debug)]
pub struct Host {
    /// The host's IP address.
    pub address: String,
    namespace: String,
}

/// Which packets between a host and the others are dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// Incoming and outgoing packets.
    Both,
    /// Incoming packets.
    In,
    /// Outgoing packets.
    Out,
}

impl Host {
    /// Creates `count` hosts, at 198.18.0.1 and above (RFC 2544: never routed). The calling
    /// process, which must be [`isolated`], is at 198.18.0.254.
    pub fn make(count: u8) -> Result<Vec<Host>, HostError> {
        // Namespace names are files in /run, so a private /run avoids clashes with other runs.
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

    /// Routes this host's packets for `to` through this process's namespace, to delay them there.
    pub(super) fn route_through_hub(&self, to: &Host) -> Result<(), HostError> {
        ip(&format!("-n {} route add {} via 198.18.0.254", self.namespace, to.address))
    }

    /// Returns a command that runs `program` on this host.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace]).arg(program);
        command
    }

    /// Starts dropping the packets between this host and `others`.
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

    /// Removes all rules from the host's packet filter.
    pub fn heal(&self) -> Result<(), HostError> {
        self.restore(&[], &[])
    }

    /// Adds `iptables` rules to the host's packet filter. One process applies them atomically,
    /// which takes less of the measured time.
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

pub(super) fn run(program: &'static str, arguments: &[&str]) -> Result<(), HostError> {
    run_with(program, arguments, "")
}

/// Runs a system program to completion, with `input` on its standard input.
fn run_with(program: &'static str, arguments: &[&str], input: &str) -> Result<(), HostError> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let output = command.spawn().and_then(|mut child| {
        // Ignore a failed write: if the program does not read its input, its own error says why.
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
