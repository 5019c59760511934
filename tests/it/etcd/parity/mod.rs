//! What etcd accepts and rejects, in its settings, certificates and changes of members.

mod applications;
mod automation;
mod balancers;
mod bootstrap;
mod certificates;
mod clients;
mod directories;
mod failures;
mod health;
mod limits;
mod members;
mod rescues;
mod root_password;
mod settings;

use std::path::Path;
use std::process::Command;

use gryadka::perseus::cluster::ends_with_stdin;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{Process, directory, own_address, program, request, start, wait_until};

/// Members on one host. Member N serves clients at port 1N379, and peers at 1N380.
struct Site {
    dir: TempDir,
    host: String,
}

impl Site {
    fn new() -> Site {
        Site { dir: directory(), host: own_address() }
    }

    fn url(&self, member: u8) -> String {
        format!("http://{}:1{member}379", self.host)
    }

    /// Later flags replace earlier ones. `HOST` stands for the site's address.
    fn command(&self, server: &Path, member: u8, more: &str) -> Command {
        let (client, peer) = (self.url(member), format!("http://HOST:1{member}380"));
        let flags = format!(
            "--name=m{member} --data-dir=m{member} --heartbeat-interval=200 --election-timeout=2000 \
             --listen-client-urls={client} --advertise-client-urls={client} \
             --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} \
             --initial-cluster=m{member}={peer} {more}"
        );
        let mut command = ends_with_stdin(server);
        command.args(flags.replace("HOST", &self.host).split_whitespace()).current_dir(&self.dir);
        crate::support::deadlines::apply(&mut command);
        command
    }

    fn start(&self, member: u8, more: &str) -> Process {
        self.launch(member, self.command(&program("gryadka-etcd"), member, more))
    }

    fn launch(&self, member: u8, command: Command) -> Process {
        start(command, &self.dir.path().join(format!("m{member}.log")))
    }

    /// The output of a shell's command, if it succeeds.
    fn shell(&self, line: &str) -> Result<String, String> {
        crate::support::require_for_script(line);
        let mut shell = Command::new("bash");
        shell.args(["-ec", &line.replace("HOST", &self.host)]).current_dir(&self.dir);
        let output = shell.env("NO_PROXY", "*").env("no_proxy", "*").output().unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into()),
            false => Err(format!("{line}: {}", String::from_utf8_lossy(&output.stderr))),
        }
    }

    /// The gateway's response, or null.
    fn try_call(&self, member: u8, path: &str, body: &Value) -> Value {
        let (url, body) = (format!("{}/v3/{path}", self.url(member)), body.to_string());
        let response = request("POST", &url, Some(("application/json", body.as_bytes())));
        response.map_or(Value::Null, |it| it.json())
    }

    /// Repeats a call until it succeeds.
    fn call(&self, member: u8, path: &str, body: &Value) -> Value {
        let mut response = Value::Null;
        wait_until(&format!("{path} succeeds on member {member}"), || {
            response = self.try_call(member, path, body);
            response["header"].is_object()
        });
        response
    }
}

fn wait_until_ready(member: &Process) {
    wait_until("it is ready", || member.log().contains("ready to serve client requests"));
}
