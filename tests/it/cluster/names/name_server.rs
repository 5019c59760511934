//! A name server that can be slow, silent or out of date, for a test in namespaces of its own.

use std::collections::HashMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use std::{env, fs, thread};

use crate::support::{require, with_own_mounts};

/// Set in the process that has the namespaces.
const INSIDE: &str = "TEST_HAS_NAME_SERVER";
const HEADER_BYTES: usize = 12;

#[derive(Default)]
pub struct Zone {
    pub records: HashMap<String, Vec<Ipv4Addr>>,
    pub delay: Duration,
    pub is_down: bool,
}

pub struct NameServer(Arc<Mutex<Zone>>);

/// Runs the rest of the current test in a process that has its own loopback network, in which the
/// system's resolver asks this name server.
pub fn with_name_server(body: impl FnOnce(&NameServer)) {
    if env::var_os(INSIDE).is_some() {
        let dir = crate::support::directory();
        run("ip", &["link", "set", "lo", "up"]);
        replace(dir.path(), "/etc/resolv.conf", "nameserver 127.0.0.53\n");
        if Path::new("/etc/nsswitch.conf").exists() {
            replace(dir.path(), "/etc/nsswitch.conf", "hosts: files dns\n");
        }
        return body(&NameServer::start());
    }
    require("ip");
    require("mount");
    let test = thread::current().name().expect("a test's thread has its name").to_owned();
    let mut command = with_own_mounts();
    command.arg("--net").arg(env::current_exe().unwrap()).env(INSIDE, "1");
    let output =
        command.args(["--exact", &test, "--include-ignored", "--nocapture"]).output().unwrap();
    let [text, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    text.lines().filter(|line| !line.starts_with("test ")).for_each(|line| println!("{line}"));
    assert!(output.status.success() && text.contains("1 passed"), "{errors}");
}

fn run(program: &str, words: &[&str]) {
    let output = Command::new(require(program)).args(words).output().unwrap();
    assert!(output.status.success(), "{program} {words:?}: {output:?}");
}

fn replace(dir: &Path, path: &str, text: &str) {
    let copy = dir.join(Path::new(path).file_name().unwrap());
    fs::write(&copy, text).unwrap();
    run("mount", &["--bind", copy.to_str().unwrap(), path]);
}

impl NameServer {
    fn start() -> NameServer {
        let (zone, socket) =
            (Arc::<Mutex<Zone>>::default(), UdpSocket::bind("127.0.0.53:53").unwrap());
        let server = NameServer(zone.clone());
        thread::spawn(move || {
            let mut query = [0; 512];
            while let Ok((_, client)) = socket.recv_from(&mut query) {
                let zone = zone.lock().unwrap();
                if !zone.is_down {
                    let (response, delay) = (zone.respond(&query), zone.delay);
                    let socket = socket.try_clone().unwrap();
                    thread::spawn(move || {
                        thread::sleep(delay);
                        socket.send_to(&response, client)
                    });
                }
            }
        });
        server
    }

    pub fn zone(&self) -> MutexGuard<'_, Zone> {
        self.0.lock().unwrap()
    }
}

impl Zone {
    /// See RFC 1035, section 4.1.
    fn respond(&self, query: &[u8]) -> Vec<u8> {
        let (mut labels, mut at) = (Vec::new(), HEADER_BYTES);
        while query[at] != 0 {
            let end = at + 1 + usize::from(query[at]);
            labels.push(String::from_utf8_lossy(&query[at + 1..end]).to_lowercase());
            at = end;
        }
        let known = self.records.get(&labels.join("."));
        let wants_ipv4 = query[at + 1..at + 3] == [0, 1];
        let addresses = known.filter(|_| wants_ipv4).cloned().unwrap_or_default();
        let code = if known.is_some() { 0x80 } else { 0x83 };
        let header = [0x85, code, 0, 1, 0, addresses.len() as u8, 0, 0, 0, 0];
        let mut response = [&query[..2], &header, &query[HEADER_BYTES..at + 5]].concat();
        for address in addresses {
            response.extend([0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4]);
            response.extend(address.octets());
        }
        response
    }
}
