//! `gryadkactl v3`.

use std::assert_matches;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use client::v3::Client;
use futures::future::try_join_all;

use crate::support::{
    Cluster, Protocol, REFUSING_ADDRESS, program, require, start, wait_for_end, wait_for_log,
    wait_until,
};

/// The first endpoint is down, so every command fails over.
fn command(cluster: &Cluster, line: &[u8]) -> Command {
    let mut command = Command::new(program("gryadkactl"));
    command.arg("v3").args(line.split(|byte| *byte == b' ').map(OsStr::from_bytes));
    command.env("GRYADKA_ENDPOINTS", format!("{REFUSING_ADDRESS},{}", cluster.host(0)));
    command.env("GRYADKA_TIMEOUT", "2m").current_dir(cluster.dir.path());
    command
}

fn output(cluster: &Cluster, line: &[u8]) -> String {
    let output = command(cluster, line).output().unwrap();
    assert!(output.status.success(), "{}: {output:?}", line.escape_ascii());
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn keys_are_written_listed_watched_and_compacted() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let log = cluster.dir.path().join("watch.log");
    let mut watch = start(command(&cluster, b"watch --prefix a --rev 2 --count 5"), &log);
    output(&cluster, b"put a 1");
    wait_for_log(&watch, "set");
    cluster.kill(0);
    cluster = cluster.started();

    let run = |line: &[u8]| output(&cluster, line);
    let fails = |line: &str, code: i32, why: &str| {
        let output = command(&cluster, line.as_bytes()).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(code) && message.contains(why), "{line}: {output:?}");
    };
    run(b"put a -2 --ttl 1h");
    run(b"put a\xff\n 3");
    assert_eq!(run(b"get a --rev 2"), "1\n");
    assert!(run(b"get a -w json").contains(r#""value":"LTI=","lease":"#));
    assert_eq!(run(b"ls"), "a\na\\xff\\n\n");
    fails("del --prefix a", 2, "--yes");
    assert_eq!(run(b"del --prefix --yes a"), "2\n");
    fails("del a", 3, "does not exist");

    assert!(wait_for_end(&mut watch).success());
    let log = watch.log().replace('\t', " ");
    let events: Vec<_> = log.lines().filter(|line| !line.starts_with("warning")).collect();
    assert_eq!(events, ["set a 1", "set a -2", r"set a\xff\n 3", "delete a", r"delete a\xff\n"]);

    assert_eq!(run(b"compact current"), "compacted to revision 5\n");
    fails("watch a --rev 2", 2, "the oldest is 5");

    // Larger than a v2 value may be.
    let large = "v".repeat(1_200_000);
    std::fs::write(cluster.dir.path().join("large"), &large).unwrap();
    run(b"put large @large");
    assert!(run(b"get large -w raw") == large);
    fails("put large @/dev/zero", 2, "exceeds");

    // More than one page.
    actix::System::new().block_on(async {
        let client = Client::connect(&cluster.url(0)).await.unwrap();
        try_join_all((100..310).map(|n| client.put(format!("n{n}"), ""))).await.unwrap();
    });
    let table = run(b"ls n -w table --limit 205");
    let keys = table.lines().skip(1).map(|line| line.split_whitespace().next().unwrap());
    assert!(keys.eq((100..305).map(|n| format!("n{n}"))), "{table}");
}

#[test]
fn locks_and_elections_exclude_those_of_etcdctl() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let etcdctl = |line: &str| {
        let mut etcdctl = Command::new(require("etcdctl"));
        etcdctl
            .args(["--dial-timeout=100s", "--endpoints", &cluster.host(0)])
            .args(line.split(' '));
        start(etcdctl, &cluster.dir.path().join(line))
    };
    let ours =
        |line: &str| start(command(&cluster, line.as_bytes()), &cluster.dir.path().join(line));
    let contenders = || output(&cluster, b"ls job/").lines().count();

    let observer = ours("elect job --observe");
    wait_for_log(&observer, "none");
    let first = etcdctl("elect job first");
    wait_for_log(&observer, "\tfirst");
    let refused = command(&cluster, b"lock job --ttl 1h --wait 0s -- true").output().unwrap();
    assert_eq!((refused.status.code(), contenders()), (Some(4), 1), "{refused:?}");

    let mut second = ours("elect job second --ttl 1h");
    wait_until("it queues", || contenders() == 2);
    let mut third = etcdctl("lock job --ttl 3600 echo third");
    wait_until("etcdctl queues", || contenders() == 3);
    assert!(second.log().is_empty());
    first.signal("TERM");
    wait_until("it leads", || observer.log().contains("\tsecond") && second.log().ends_with('\n'));
    assert!(observer.log().contains(&format!("{}\tsecond", second.log().trim())));
    assert!(!third.log().contains("third"));
    second.signal("TERM");
    assert!(wait_for_end(&mut second).success() && wait_for_end(&mut third).success());

    let shown =
        output(&cluster, b"lock job --ttl 1h -- printenv ETCD_LOCK_REV GRYADKA_FENCING_TOKEN");
    assert_matches!(Vec::from_iter(shown.lines())[..], [one, other] if one == other, "{shown}");

    let mut holder = ours("lock job --ttl 1h -- sh -c touch$IFS\"held\";sleep$IFS\"1000\"");
    wait_until("the command runs", || cluster.dir.path().join("held").exists());
    output(&cluster, b"del --prefix --yes job/");
    assert_eq!(wait_for_end(&mut holder).code(), Some(75), "{}", holder.log());
}
