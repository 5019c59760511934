//! Members on one host that start with etcd's flags, whichever server they run.

use std::path::{Path, PathBuf};
use std::process::Command;

use load::cluster::ends_with_stdin;
use serde_json::Value;
use tempfile::TempDir;

use super::{
    Process, deadlines, directory, own_address, program, request, require_for_script, start,
    wait_until,
};

/// The addresses of a member without TLS.
pub const PLAIN_URLS: &str = "--listen-client-urls=http://HOST:1#379 \
    --advertise-client-urls=http://HOST:1#379 --listen-peer-urls=http://HOST:1#380 \
    --initial-advertise-peer-urls=http://HOST:1#380";

/// Member N serves clients at port 1N379, and peers at 1N380. In flags and shell commands, `HOST`
/// stands for the site's address.
pub struct Site {
    pub dir: TempDir,
    pub host: String,
    shared_flags: String,
}

impl Site {
    /// Each member is a cluster of its own, unless further flags say otherwise.
    pub fn new() -> Site {
        let flags = format!(
            "--name=m# --data-dir=m# --heartbeat-interval=200 --election-timeout=2000 \
             {PLAIN_URLS} --initial-cluster=m#=http://HOST:1#380"
        );
        Site::with_flags(own_address(), &flags)
    }

    /// All members get these flags, in which `#` stands for the member's number.
    pub fn with_flags(host: String, flags: &str) -> Site {
        Site { dir: directory(), host, shared_flags: flags.to_owned() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn url(&self, member: u8) -> String {
        format!("http://{}:1{member}379", self.host)
    }

    pub fn peer(&self, member: u8) -> String {
        format!("http://{}:1{member}380", self.host)
    }

    /// Later flags replace earlier ones.
    pub fn flags(&self, member: u8, more: &str) -> String {
        let shared = self.shared_flags.replace('#', &member.to_string());
        format!("{shared} {more}").replace("HOST", &self.host)
    }

    pub fn command(&self, server: &Path, member: u8, more: &str) -> Command {
        let mut command = ends_with_stdin(server);
        command.args(self.flags(member, more).split_whitespace()).current_dir(&self.dir);
        // It selects a release for the tests, but a server would take it for a setting.
        command.env_remove("ETCD_BIN");
        deadlines::apply(&mut command);
        command
    }

    /// Starts a member of `gryadka-etcd`.
    pub fn start(&self, member: u8, more: &str) -> Process {
        self.launch(member, self.command(&program("gryadka-etcd"), member, more))
    }

    pub fn launch(&self, member: u8, command: Command) -> Process {
        start(command, &self.path(&format!("m{member}.log")))
    }

    /// The output of a shell's command, if it succeeds.
    pub fn shell(&self, line: &str) -> Result<String, String> {
        require_for_script(line);
        let mut shell = Command::new("bash");
        shell.args(["-ec", &line.replace("HOST", &self.host)]).current_dir(&self.dir);
        shell.env("ETCDCTL_API", "3").env("NO_PROXY", "*").env("no_proxy", "*");
        let output = shell.output().unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into()),
            false => Err(format!("{line}: {}", String::from_utf8_lossy(&output.stderr))),
        }
    }

    /// The gateway's response, or null.
    pub fn try_call(&self, member: u8, path: &str, body: &Value) -> Value {
        let (url, body) = (format!("{}/v3/{path}", self.url(member)), body.to_string());
        let response = request("POST", &url, Some(("application/json", body.as_bytes())));
        response.map_or(Value::Null, |it| it.json())
    }

    /// Repeats a call until it succeeds.
    pub fn call(&self, member: u8, path: &str, body: &Value) -> Value {
        let mut response = Value::Null;
        wait_until(&format!("{path} succeeds on member {member}"), || {
            response = self.try_call(member, path, body);
            response["header"].is_object()
        });
        response
    }
}
