//! `perseus up`, and the commands that inject faults into the cluster that it starts.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use gryadka::process::told_to_stop;
use lab::faults::{LabError, Playground, Target, tell};
use structopt::StructOpt;

use super::errors::failed;
use super::experiment::go_inside;

const EXAMPLES: &str = "EXAMPLES:
    perseus up raft
        opens a shell with access to the cluster; then, for example:
        perseus run --endpoints $ENDPOINTS &
        perseus cut p1
        perseus heal
        exit
    perseus up caspaxos -- \\
      sh -c 'perseus kill p2; perseus run --endpoints $ENDPOINTS'
        runs a command instead of a shell";

/// Start three nodes in network namespaces and open a shell; they stop when it exits
#[derive(StructOpt)]
#[structopt(after_help = EXAMPLES)]
pub struct Arguments {
    /// caspaxos, caspaxos-redis, raft, etcd2, etcd3, etcd2-fast, gryadka-etcd,
    /// zookeeper or FILE.json
    target: Target,
    /// Command to run instead of a shell
    command: Vec<String>,
}

/// The environment variable with the path of the control socket for this shell's cluster.
const SOCKET: &str = "PERSEUS_SOCKET";

/// Starts the cluster, and waits until the shell exits or `perseus down` is run.
pub fn up(arguments: Arguments) -> ExitCode {
    if let Some(code) = go_inside() {
        return code;
    }
    // The cluster's files go on a private `/run`, which disappears with this process.
    let directory = Path::new("/run/perseus");
    match actix::System::new().block_on(play(&arguments, directory)) {
        Ok(code) => code,
        Err(error) => failed(&error.to_string()),
    }
}

async fn play(arguments: &Arguments, directory: &Path) -> Result<ExitCode, LabError> {
    let mut playground = Playground::open(&arguments.target, directory).await?;
    let endpoints: Vec<String> =
        playground.nodes().map(|(name, url)| format!("{name}={url}")).collect();
    let endpoints = endpoints.join(",");
    eprintln!("{} serves clients at\n  {}", arguments.target, endpoints.replace(',', "\n  "));
    let shell = [env::var("SHELL").unwrap_or_else(|_| "sh".to_owned())];
    let words = if arguments.command.is_empty() { &shell[..] } else { &arguments.command };
    let socket = directory.join("socket");
    let mut path = env::current_exe().ok().and_then(|it| Some(it.parent()?.to_owned()));
    if let Some(own) = &mut path {
        own.as_mut_os_string().push(":");
        own.as_mut_os_string().push(env::var_os("PATH").unwrap_or_default());
    }
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).env(SOCKET, &socket).env("ENDPOINTS", endpoints);
    command.envs(path.map(|path| ("PATH", path)));
    let mut child = match tokio::process::Command::from(command).kill_on_drop(true).spawn() {
        Ok(child) => child,
        Err(error) => return Ok(failed(&format!("{}: {error}", words[0]))),
    };
    tokio::select! {
        ended = child.wait() => {
            let code = ended.ok().and_then(|it| it.code()).and_then(|it| it.try_into().ok());
            Ok(ExitCode::from(code.unwrap_or(1)))
        }
        served = playground.serve(&socket) => served.map(|()| ExitCode::SUCCESS),
        _ = told_to_stop(false) => {
            // The child may have got the same Ctrl-C, so let it print its final output.
            let _ = tokio::time::timeout(Duration::from_secs(2), child.wait()).await;
            Ok(ExitCode::from(130))
        }
    }
}

/// Sends a command to the control socket of this shell's cluster.
pub fn say(line: &str) -> ExitCode {
    let Some(socket) = env::var_os(SOCKET).map(PathBuf::from) else {
        return failed("there is no cluster here; run this in the shell of perseus up TARGET");
    };
    match actix::System::new().block_on(tell(&socket, line)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(&error),
    }
}
