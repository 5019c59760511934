//! Members that run either server with the same flags and directories.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use load::cluster::ends_with_stdin;
use serde_json::Value;

use crate::support::site::{PLAIN_URLS, Site};
use crate::support::{
    Process, get, own_address, program, request, require, start, wait_for_end, wait_until,
};

pub const ETCD: &str = "etcd";
pub const GRYADKA: &str = "gryadka-etcd";

/// Everything that must survive a change of servers.
#[derive(Debug, PartialEq)]
pub struct Contents {
    pub keys: Value,
    /// At each readable revision.
    history: Vec<Value>,
    events: Vec<Value>,
    /// With their TTLs and keys.
    leases: Vec<String>,
    auth: [String; 2],
}

fn etcd_program(name: &str) -> PathBuf {
    PathBuf::from(std::env::var_os("ETCD_BIN").unwrap_or_default()).join(name)
}

impl Site {
    /// A cluster of `size` members. Member N has its data in the directory `N`.
    pub fn of(size: u8) -> Site {
        Site::on(own_address(), size)
    }

    pub fn on(host: String, size: u8) -> Site {
        let cluster = Vec::from_iter((1..=size).map(|n| format!("m{n}=http://HOST:1{n}380")));
        let cluster = cluster.join(",");
        let flags = format!("--name=m# --data-dir=# --initial-cluster={cluster} {PLAIN_URLS}");
        Site::with_flags(host, &flags)
    }

    /// The flags that `snapshot restore` shares with a start.
    fn member_flags(&self, number: u8) -> String {
        let flags = self.flags(number, "");
        let is_shared = |flag: &&str| {
            ["--name=", "--data-dir=", "--initial-"].iter().any(|name| flag.starts_with(name))
        };
        Vec::from_iter(flags.split(' ').filter(is_shared)).join(" ")
    }

    /// Starts a member of either server, with an empty log.
    pub fn start_as(&self, server: &str, number: u8, more: &str) -> Process {
        let path = if server == ETCD { require(etcd_program(ETCD)) } else { program(server) };
        let command = self.command(&path, number, more);
        let log = self.path(&format!("{server}-{number}.log"));
        let _ = fs::remove_file(&log);
        start(command, &log)
    }

    /// Starts gryadka-etcd with `words`, and kills it when one of its threads calls `fsync` for the
    /// `count`th time. Each creation, rename and removal is followed by such a call.
    pub fn start_doomed(&self, number: u8, words: &str, count: u32) -> Process {
        let mut command = ends_with_stdin(require("strace"));
        command.args(["-Dfqq", "-o/dev/null", "-etrace=fsync"]);
        command.arg(format!("-einject=fsync:signal=KILL:when={count}")).arg(program(GRYADKA));
        command.args(format!("{words} {}", self.flags(number, "")).split_whitespace());
        command.current_dir(self.dir.path()).env_remove("ETCD_BIN");
        let log = self.path("doomed.log");
        let _ = fs::remove_file(&log);
        start(command, &log)
    }

    /// The output of a command of gryadka-etcd with a member's flags. It must exit with `code`.
    pub fn offline(&self, number: u8, words: &str, more: &str, code: i32) -> String {
        self.tool(&format!("{GRYADKA} {words} {}", self.flags(number, more).trim_end()), code)
    }

    /// Both `--check` and the start must name this obstacle, and leave etcd's files as they are.
    pub fn assert_refused(&self, number: u8, why: &str) {
        let files = self.files(&format!("{number}/member/snap"));
        let report = self.offline(number, "--check", "", 1);
        assert!(report.lines().any(|it| it.starts_with("problem") && it.contains(why)), "{report}");
        assert!(self.rejection(GRYADKA, number).contains(why), "{why}");
        assert_eq!(self.files(&format!("{number}/member/snap")), files);
    }

    /// Watches a key through members 1 to 3, and prints to the log.
    pub fn watch(&self, key: &str) -> Process {
        let urls = Vec::from_iter((1..=3).map(|number| self.url(number))).join(",");
        let mut command = ends_with_stdin(require(etcd_program("etcdctl")));
        command.args(["--endpoints", &urls, "--dial-timeout=100s", "watch", key, "--rev=1"]);
        command.env("ETCDCTL_API", "3").env("NO_PROXY", "*").env("no_proxy", "*");
        start(command, &self.path("watch.log"))
    }

    /// Starts the only member, and waits for it.
    pub fn serve(&self, server: &str, number: u8, more: &str) -> Process {
        let process = self.start_as(server, number, more);
        self.wait_for(number);
        process
    }

    /// Waits until a member has applied all earlier writes.
    pub fn wait_for(&self, number: u8) {
        wait_until("a linearizable read", || {
            let read =
                self.try_ctl(number, "get probe --command-timeout=2s --dial-timeout=1s", b"");
            read.err().is_none_or(|why| why.contains("user name is empty"))
        });
    }

    /// The value of a member's metric without labels.
    pub fn metric(&self, number: u8, name: &str) -> f64 {
        let page = get(&format!("{}/metrics", self.url(number)));
        let value = page.text().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.expect(name).parse().unwrap()
    }

    pub fn stop(&self, process: &mut Process) {
        process.signal("TERM");
        wait_for_end(process);
    }

    /// The log of a server that fails to start.
    pub fn rejection(&self, server: &str, number: u8) -> String {
        let mut process = self.start_as(server, number, "");
        assert!(!wait_for_end(&mut process).success(), "{}", process.log());
        eprintln!("{}", process.log());
        process.log()
    }

    /// The output of one of our programs, which must exit with `code`.
    pub fn tool(&self, line: &str, code: i32) -> String {
        let (name, rest) = line.split_once(' ').unwrap();
        let output = Command::new(program(name))
            .args(rest.split(' '))
            .env("ETCDCTL_COMMAND_TIMEOUT", "100s")
            .current_dir(self.dir.path())
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    fn etcd_command(&self, name: &str, line: &str) -> Command {
        let mut command = Command::new(require(etcd_program(name)));
        command.args(line.split(' ')).current_dir(self.dir.path());
        command.env("ETCDCTL_API", "3").env("NO_PROXY", "*").env("no_proxy", "*");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn etcdctl(&self, number: u8, line: &str) -> Command {
        let patience = "--command-timeout=100s --dial-timeout=100s";
        self.etcd_command("etcdctl", &format!("--endpoints={} {patience} {line}", self.url(number)))
    }

    pub fn try_ctl(&self, number: u8, line: &str, input: &[u8]) -> Result<String, String> {
        let mut child = self.etcdctl(number, line).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        let output = child.wait_with_output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    pub fn pipe(&self, number: u8, line: &str, input: &[u8]) -> String {
        self.try_ctl(number, line, input).unwrap_or_else(|why| panic!("{line}: {why}"))
    }

    pub fn ctl(&self, number: u8, line: &str) -> String {
        self.pipe(number, line, b"")
    }

    pub fn etcd_has_v2(&self) -> bool {
        let help = self.etcd_command(ETCD, "--help").output().unwrap();
        String::from_utf8([help.stdout, help.stderr].concat()).unwrap().contains("--enable-v2 ")
    }

    /// Replaces a member's directory, and returns the revision that `snapshot status` reports.
    pub fn restore(&self, number: u8, file: &str) -> u64 {
        // etcd 3.4 has no etcdutl.
        let tool = if etcd_program("etcdutl").exists() { "etcdutl" } else { "etcdctl" };
        let run = |line: String| {
            let output = self.etcd_command(tool, &line).output().unwrap();
            assert!(output.status.success(), "{line}: {output:?}");
            output.stdout
        };
        fs::remove_dir_all(self.path(&number.to_string())).unwrap();
        run(format!("snapshot restore {file} {}", self.member_flags(number)));
        let status: Value =
            serde_json::from_slice(&run(format!("snapshot status {file} -w json"))).unwrap();
        status["revision"].as_u64().unwrap()
    }

    /// The names and hashes of the files in a directory.
    pub fn files(&self, directory: &str) -> Vec<(OsString, u64)> {
        let entries = fs::read_dir(self.path(directory)).unwrap().map(Result::unwrap);
        let hashed = |it: fs::DirEntry| {
            Some((it.file_name(), xxhash_rust::xxh3::xxh3_64(&fs::read(it.path()).ok()?)))
        };
        let mut files = Vec::from_iter(entries.filter_map(hashed));
        files.sort();
        files
    }

    pub fn call_once(&self, number: u8, path: &str, body: &str) -> Value {
        request(
            "POST",
            &format!("{}/v3/{path}", self.url(number)),
            Some(("application/json", body.as_bytes())),
        )
        .unwrap()
        .json()
    }

    /// The current revision, and all keys at `revision`.
    pub fn range(&self, number: u8, revision: u64) -> (u64, Value) {
        let all = format!(r#"{{"key":"AA==","range_end":"AA==","revision":{revision}}}"#);
        let mut range = self.call_once(number, "kv/range", &all);
        let current = range["header"]["revision"].as_str().unwrap_or_else(|| panic!("{range}"));
        (current.parse().unwrap(), range["kvs"].take())
    }

    pub fn contents(&self, number: u8, compacted: u64) -> Contents {
        let (current, keys) = self.range(number, 0);
        if compacted > 1 {
            let read = self.try_ctl(number, &format!("get a --rev {}", compacted - 1), b"");
            assert!(read.unwrap_err().contains("compacted"));
        }
        let listed = self.call_once(number, "lease/leases", "{}");
        let describe = |lease: &Value| {
            let it = self.call_once(
                number,
                "lease/timetolive",
                &format!(r#"{{"ID":{},"keys":true}}"#, lease["ID"]),
            );
            format!("{} {} {}", it["ID"], it["grantedTTL"], it["keys"])
        };
        let mut leases =
            Vec::from_iter(listed["leases"].as_array().into_iter().flatten().map(describe));
        leases.sort();
        Contents {
            keys,
            history: (compacted..=current).map(|revision| self.range(number, revision).1).collect(),
            // Older releases of etcd forget a deletion at the compacted revision.
            events: self.events(number, compacted + 1, current),
            leases,
            auth: ["user list", "role list"].map(|line| self.ctl(number, line)),
        }
    }

    fn events(&self, number: u8, from: u64, to: u64) -> Vec<Value> {
        let mut command =
            self.etcdctl(number, &format!("watch --prefix  --prev-kv -w json --rev {from}"));
        let (mut watch, mut events) = (command.spawn().unwrap(), Vec::<Value>::new());
        let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
        while events.last().is_none_or(|event| event["kv"]["mod_revision"] != to) {
            let response: Value = lines.next().unwrap().unwrap().parse().unwrap();
            events.extend(response["Events"].as_array().unwrap().iter().cloned());
        }
        watch.kill().unwrap();
        watch.wait().unwrap();
        events
    }
}
