//! The faults that an experiment injects into a running cluster of real processes (the *site*),
//! whose nodes each have a network namespace. A run calls `begin`, `last` and `end`, in that order.

use std::fs::File;
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;
use std::{fmt, io};

use load::cluster::{ClusterError, Process};
use serde::{Deserialize, Serialize};

use super::LabError;
use super::deployment::DeployedTarget;
use super::hosts::{Direction, Host};

/// A fault. It hits one node, the *victim*, unless stated otherwise.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// No fault, as a baseline.
    None,
    /// The victim is killed with SIGKILL, and later restarted.
    Kill,
    /// The victim is stopped with SIGTERM, and later restarted.
    Terminate,
    /// The victim is suspended with SIGSTOP, and later resumed.
    Pause,
    /// All nodes are killed, and later restarted.
    KillAll,
    /// The victim is partitioned from the other nodes in both directions.
    Isolate,
    /// Packets from the other nodes to the victim are dropped.
    IsolateIn,
    /// Packets from the victim to the other nodes are dropped.
    IsolateOut,
    /// The victim reaches all other nodes, but they cannot reach each other.
    Bridge,
    /// The victim is partitioned and reconnected five times per second.
    Flap,
    /// Each of the victim's syncs takes 100 ms longer.
    SlowDisk,
    /// The victim's disk is full.
    FullDisk,
    /// A fifth of the packets between the victim and the other nodes are lost.
    Loss,
    /// All nodes are stopped with SIGTERM and restarted, one at a time.
    RollingRestart,
}

impl Fault {
    /// All faults, in the order in which an experiment runs them by default.
    pub const ALL: [Fault; 14] = [
        Fault::None,
        Fault::Kill,
        Fault::Terminate,
        Fault::Pause,
        Fault::KillAll,
        Fault::Isolate,
        Fault::IsolateIn,
        Fault::IsolateOut,
        Fault::Bridge,
        Fault::Flap,
        Fault::SlowDisk,
        Fault::FullDisk,
        Fault::Loss,
        Fault::RollingRestart,
    ];

    /// Whether the fault hits every node, instead of a single victim.
    pub fn hits_all(self) -> bool {
        matches!(self, Fault::KillAll | Fault::RollingRestart)
    }

    /// Starts the fault on the node with the index `victim`.
    pub(crate) async fn begin(
        self,
        site: &mut DeployedTarget,
        victim: usize,
    ) -> Result<(), LabError> {
        match self {
            // These faults need no setup. `Fault::last` does the flapping and the restarts.
            Fault::None | Fault::Flap | Fault::RollingRestart => {}
            Fault::Loss => {
                let others = site.hosts.iter().enumerate().filter(|(other, _)| *other != victim);
                let rules = others.flat_map(|(_, Host { address, .. })| {
                    [format!("INPUT -s {address}"), format!("OUTPUT -d {address}")]
                });
                let is_lost = "-m statistic --mode random --probability 0.2";
                let rules: Vec<String> =
                    rules.map(|rule| format!("-A {rule} {is_lost} -j DROP")).collect();
                site.hosts[victim].filter(&rules)?;
            }
            Fault::Kill => site.cluster.nodes[victim].kill(),
            Fault::Terminate => site.cluster.nodes[victim].process.signal("TERM"),
            Fault::Pause => site.signal(victim, "STOP"),
            Fault::KillAll => site.cluster.nodes.iter_mut().for_each(|node| node.kill()),
            Fault::Isolate => site.cut_off(victim, Direction::Both)?,
            Fault::IsolateIn => site.cut_off(victim, Direction::In)?,
            Fault::IsolateOut => site.cut_off(victim, Direction::Out)?,
            Fault::Bridge => {
                let ends: Vec<usize> = (0..site.hosts.len()).filter(|it| *it != victim).collect();
                for end in &ends {
                    let others = ends.iter().filter(|other| *other != end);
                    let others = others.map(|other| &site.hosts[*other]);
                    site.hosts[*end].cut_off(others, Direction::Both)?;
                }
            }
            Fault::SlowDisk => {
                // The keeper is the process that writes to disk: the node, or its Redis server.
                let process = site.cluster.nodes[victim].keeper().id().unwrap_or_default();
                let mut strace = Command::new("strace");
                strace.args(["-f", "-q", "-e", "trace=fsync,fdatasync"]);
                strace.args(["-e", "inject=fsync,fdatasync:delay_enter=100000"]);
                strace.args(["-p", &process.to_string()]);
                let mut strace = Process::new(strace, &site.directory.join("strace.log"))?;
                strace.start()?;
                site.tracers.insert(victim, strace);
            }
            Fault::FullDisk => {
                let filler = site.filler(victim);
                let filled = File::create(&filler)
                    .and_then(|mut file| io::copy(&mut io::repeat(0), &mut file));
                if let Err(error) = filled
                    && error.kind() != io::ErrorKind::StorageFull
                {
                    return Err(ClusterError::of_file(&filler)(error).into());
                }
            }
        }
        Ok(())
    }

    /// Keeps the fault active for `time`.
    pub async fn last(
        self,
        site: &mut DeployedTarget,
        victim: usize,
        time: Duration,
    ) -> Result<(), LabError> {
        match self {
            Fault::Flap => {
                const TURN: Duration = Duration::from_millis(100);
                for turn in 0..time.as_millis() / TURN.as_millis() {
                    match turn % 2 {
                        0 => site.cut_off(victim, Direction::Both)?,
                        _ => site.hosts[victim].heal()?,
                    }
                    tokio::time::sleep(TURN).await;
                }
            }
            Fault::RollingRestart => {
                let nodes = site.cluster.nodes.len();
                for node in 0..nodes {
                    let process = &mut site.cluster.nodes[node].process;
                    process.signal("TERM");
                    wait_for_end(process).await;
                    site.cluster.nodes[node].start()?;
                    // Wait for recovery before the next node, as an operator would.
                    site.wait_until_all_serve().await?;
                    tokio::time::sleep(time / nodes as u32).await;
                }
            }
            _ => tokio::time::sleep(time).await,
        }
        Ok(())
    }

    /// Undoes the fault.
    pub async fn end(self, site: &mut DeployedTarget, victim: usize) -> Result<(), LabError> {
        match self {
            Fault::None | Fault::RollingRestart => {}
            Fault::Pause => site.signal(victim, "CONT"),
            Fault::Kill | Fault::KillAll | Fault::Terminate => {
                if self == Fault::Terminate {
                    wait_for_end(&mut site.cluster.nodes[victim].process).await;
                }
                site.cluster.nodes.iter_mut().try_for_each(|node| node.start())?;
            }
            Fault::Isolate
            | Fault::IsolateIn
            | Fault::IsolateOut
            | Fault::Bridge
            | Fault::Flap
            | Fault::Loss => site.hosts.iter().try_for_each(|host| host.heal())?,
            Fault::SlowDisk => {
                if let Some(mut strace) = site.tracers.remove(&victim) {
                    if let Some(status) = strace.ended() {
                        let (log, tail) = (strace.log_path().to_owned(), strace.log_tail());
                        let node = "strace".into();
                        return Err(ClusterError::Ended { node, status, log, tail }.into());
                    }
                    // On SIGTERM, strace detaches from the node before it exits.
                    strace.signal("TERM");
                    wait_for_end(&mut strace).await;
                }
            }
            Fault::FullDisk => {
                let filler = site.filler(victim);
                std::fs::remove_file(&filler).map_err(ClusterError::of_file(&filler))?;
                // Restart the node if it is down, because some products exit on a full disk.
                site.cluster.nodes[victim].start()?;
            }
        }
        Ok(())
    }
}

/// Waits for a signalled process to exit, and kills it after a timeout.
async fn wait_for_end(process: &mut Process) {
    const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
    let is_over = async {
        while process.is_running() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    if tokio::time::timeout(EXIT_TIMEOUT, is_over).await.is_err() {
        process.kill();
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Fault::ALL.into_iter().find(|fault| fault.to_string() == text);
        found.ok_or_else(|| {
            let all = Fault::ALL.map(|fault| fault.to_string()).join(", ");
            format!("there is no fault \"{text}\"; choose of {all}")
        })
    }
}

impl fmt::Display for Fault {
    /// Writes the serialized name, as in the results.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
