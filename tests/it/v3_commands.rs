//! `gryadkactl v3`.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use futures::future::try_join_all;
use gryadka::client::v3::Client;

use crate::support::{
    Cluster, Protocol, REFUSING_ADDRESS, program, start, wait_for_end, wait_until,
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
    wait_until("the watch prints", || watch.log().contains("set"));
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
