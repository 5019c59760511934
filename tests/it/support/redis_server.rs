//! A real Redis server in a directory of its own, gone with the test.
#![allow(dead_code, reason = "each test program uses a part of it")]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use config::RedisAddress;
use load::cluster::{Process, ends_with_stdin};
use tempfile::TempDir;

use super::require;

/// A server that several subjects use, one after the other.
/// Ends a test that hangs, and says nothing about the machine's speed.
pub const PATIENCE: Duration = Duration::from_secs(120);

pub type SharedServer = Arc<Mutex<RedisServer>>;

pub struct RedisServer {
    process: Process,
    directory: TempDir,
    address: RedisAddress,
}

impl RedisServer {
    /// A server with safe settings, but for those in `arguments`.
    pub fn start(arguments: &[&str]) -> SharedServer {
        let free = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = free.local_addr().unwrap().port();
        drop(free);
        Arc::new(Mutex::new(RedisServer::at("127.0.0.1", port, arguments)))
    }

    /// The same at an address that nobody else uses.
    pub fn at(host: &str, port: u16, arguments: &[&str]) -> RedisServer {
        let directory = super::directory();
        let mut command = ends_with_stdin(require("redis-server"));
        command.args(["--port", &port.to_string(), "--bind", host, "--dir"]).arg(directory.path());
        command.args(["--appendonly", "yes", "--appendfsync", "always", "--save", ""]);
        command.args(arguments);
        let process = Process::new(command, &directory.path().join("log")).unwrap();
        let address = RedisAddress { host: host.into(), port };
        let mut server = RedisServer { process, directory, address };
        server.restart();
        server
    }

    pub fn address(&self) -> RedisAddress {
        self.address.clone()
    }

    /// Where its files are.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Each gets the data of the other; neither runs.
    pub fn exchange_data(&mut self, other: &mut RedisServer) {
        assert!(!self.process.is_running() && !other.process.is_running());
        let aside = self.directory().with_extension("aside");
        fs::rename(self.directory(), &aside).unwrap();
        fs::rename(other.directory(), self.directory()).unwrap();
        fs::rename(aside, other.directory()).unwrap();
    }

    /// The process, while it runs.
    pub fn process_id(&self) -> u32 {
        self.process.id().unwrap()
    }

    /// kill -9.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Starts on what is in the directory, and waits until it answers.
    pub fn restart(&mut self) {
        self.process.start().expect("redis-server must be installed for this test");
        wait_until("redis-server answers", || self.try_command("PING").is_ok());
    }

    /// Runs a command of one's own on the server.
    pub fn command(&self, words: &str) -> ::redis::Value {
        self.try_command(words).unwrap()
    }

    fn try_command(&self, words: &str) -> ::redis::RedisResult<::redis::Value> {
        let client = ::redis::Client::open((&*self.address.host, self.address.port))?;
        // A read with a timeout fails when a signal arrives, as when another test's child exits.
        let interrupted = std::io::Error::from(rustix::io::Errno::INTR).to_string();
        let mut connection = loop {
            match client.get_connection_with_timeout(PATIENCE) {
                Err(error) if error.to_string().contains(&interrupted) => {}
                connection => break connection?,
            }
        };
        let mut words = words.split(' ');
        let mut command = ::redis::cmd(words.next().unwrap());
        words.for_each(|word| {
            command.arg(word);
        });
        command.query(&mut connection)
    }
}

/// Polls a condition that must come true soon.
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "{what}: not within {PATIENCE:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
