//! Runs a system under test for manual experiments. Commands on a Unix socket inject faults.

use std::path::Path;

use load::cluster::ClusterError;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::LabError;
use super::deployment::DeployedTarget;
use super::fault::Fault;
use super::hosts::Host;
use super::target::Target;

/// A running target and its active faults.
pub struct Playground {
    site: DeployedTarget,
    begun: Vec<(Fault, usize)>,
}

/// The maximum length of a command line.
const MAX_LINE_BYTES: u64 = 200;

impl Playground {
    /// Starts a target with three nodes, whose files go in `directory`.
    pub async fn open(target: &Target, directory: &Path) -> Result<Playground, LabError> {
        let hosts = Host::make(3)?;
        let site = DeployedTarget::open(target, &hosts, directory, true).await?;
        Ok(Playground { site, begun: Vec::new() })
    }

    /// The name and client URL of each node.
    pub fn nodes(&self) -> impl Iterator<Item = (&str, &str)> {
        let nodes = self.site.cluster.nodes.iter();
        nodes.map(|node| (&*node.name, node.url.as_deref().unwrap_or_default()))
    }

    /// Executes the commands that arrive on a socket at this path, until the command `down`.
    pub async fn serve(&mut self, socket: &Path) -> Result<(), LabError> {
        let failed = || ClusterError::of_file(socket);
        let listener = UnixListener::bind(socket).map_err(failed())?;
        loop {
            let (stream, _) = listener.accept().await.map_err(failed())?;
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            let mut limited = (&mut stream).take(MAX_LINE_BYTES);
            if limited.read_line(&mut line).await.is_err() {
                continue;
            }
            let is_over = line.trim() == "down";
            let answer = match is_over {
                true => Ok(()),
                false => self.obey(line.trim()).await,
            };
            let answer = answer.err().unwrap_or_default();
            // Ignore a failed write, because the client may have disconnected already.
            let _ = stream.write_all(answer.as_bytes()).await;
            if is_over {
                return Ok(());
            }
        }
    }

    /// Executes `FAULT NODE`, or `heal`, which undoes all faults.
    async fn obey(&mut self, line: &str) -> Result<(), String> {
        let said = |error: LabError| error.to_string();
        if line == "heal" {
            // A fault that cannot be undone does not keep the others from being undone.
            let mut healed = Ok(());
            while let Some((fault, node)) = self.begun.pop() {
                healed = healed.and(fault.end(&mut self.site, node).await.map_err(said));
            }
            return healed;
        }
        let (fault, name) = line.split_once(' ').unwrap_or((line, ""));
        let fault: Fault = fault.parse()?;
        let names: Vec<&str> = self.nodes().map(|(name, _)| name).collect();
        let node = names.iter().position(|it| *it == name);
        let node = node.ok_or_else(|| {
            format!("there is no node \"{name}\"; choose of {}", names.join(", "))
        })?;
        if matches!(fault, Fault::Flap | Fault::RollingRestart) {
            return Err(format!("{fault} happens in perseus experiment alone"));
        }
        fault.begin(&mut self.site, node).await.map_err(said)?;
        self.begun.push((fault, node));
        Ok(())
    }
}

/// Sends a command to the playground at `socket`. A non-empty response is returned as the error.
pub async fn tell(socket: &Path, line: &str) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: {error}", socket.display());
    let mut stream = UnixStream::connect(socket).await.map_err(failed)?;
    stream.write_all(format!("{line}\n").as_bytes()).await.map_err(failed)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.map_err(failed)?;
    if answer.is_empty() { Ok(()) } else { Err(answer) }
}
