//! Rewritten files, oversized input, and users' text on a terminal.

use std::fs::File;
use std::os::unix::fs::symlink;
use std::process::Command;

use config::Users;

use super::{failure, issue, operate, run, secure_node, text};
use crate::support::{program, require, start, wait_for_log, wait_until};

#[test]
fn concurrent_user_changes_all_reach_the_linked_file() {
    let root = crate::support::directory();
    let directory = root.path();
    symlink("real/users.json", directory.join("link.json")).unwrap();
    std::thread::scope(|scope| {
        for (number, file) in ["link.json", "real/users.json"].repeat(4).into_iter().enumerate() {
            scope.spawn(move || {
                operate(directory, &format!("user u{number} {file} --role read"), &[])
            });
        }
    });
    assert_eq!(Users::load(&directory.join("real/users.json")).unwrap().0.len(), 8);
}

#[test]
fn input_beyond_a_limit_names_the_limit() {
    let cluster = secure_node(|_| {});
    let directory = cluster.dir.path();
    File::create(directory.join("huge")).unwrap().set_len(3 << 30).unwrap();
    for (line, limit) in [
        ("gryadkactl get k --timeout 500000000000y", "100y"),
        ("gryadkactl lock k --wait 500000000000y", "100y"),
        ("gryadkactl chaos upload --cluster cluster.json huge", "1 MiB"),
        ("gryadkactl certs cluster.json --days 0", "at least 1"),
        ("gryadkactl certs cluster.json --client ../ann", "1 to 64 letters"),
        ("perseus check huge", "1 GiB"),
    ] {
        let why = failure(directory, line);
        assert!(why.contains(limit), "{line}: {why}");
    }
}

#[test]
fn keys_and_values_of_one_user_cannot_control_the_terminal_of_another() {
    let mut cluster = secure_node(|_| {});
    let directory = &cluster.dir.path().to_owned();
    // Bob's token comes from a file, and ann's certificate has only a common name.
    let token = operate(directory, "user bob users.json --role write", &[]) + "\r\n";
    issue(directory, "ann", "ca", "extendedKeyUsage=clientAuth");
    let common = [
        ("GRYADKA_CACERT", "certs/ca.pem"),
        ("GRYADKA_CLUSTER", "cluster.json"),
        ("GRYADKA_TIMEOUT", "2m"),
    ];
    let bob = [&common[..], &[("GRYADKA_TOKEN", &token)]].concat();
    let ann = [&common[..], &[("GRYADKA_CERT", "certs/ann.pem"), ("GRYADKA_KEY", "certs/ann.key")]]
        .concat();
    cluster.launch(0);
    cluster.wait_for_log(0, "clients at");
    operate(directory, "put ann/d/a\n\x1b[31m v", &bob);
    operate(directory, "put ann/v \x1b[31m\u{9b}", &bob);
    assert_eq!(operate(directory, "ls ann/d", &ann), r"ann/d/a\n\u001b[31m");
    assert_eq!(operate(directory, "get ann/v", &ann), "\x1b[31m\u{9b}", "a pipe gets the bytes");
    for words in ["ls ann", "get ann/v", "get ann/v -w table", "get ann/v -w json", "cas ann/v a b"]
    {
        let line = format!("'{}' {words}", program("gryadkactl").display());
        let mut terminal = Command::new(require("script"));
        terminal.args(["-qc", &line, "/dev/null"]).envs(bob.clone());
        let shown = text(&run(directory, &mut terminal));
        assert!(
            shown.contains(r"\u001b[31m") && !shown.contains(['\x1b', '\u{9b}']),
            "{words}: {shown:?}"
        );
    }
}

#[test]
fn a_running_command_picks_up_renewed_tls_files() {
    let mut cluster = secure_node(|_| {});
    let directory = &cluster.dir.path().to_owned();
    let token = operate(directory, "user bob users.json --role admin", &[]);
    cluster.launch(0);
    cluster.wait_for_log(0, "clients at");
    let trusted = directory.join("trusted.pem");
    std::fs::copy(directory.join("certs/ca.pem"), &trusted).unwrap();
    let mut line = Command::new(program("gryadkactl"));
    line.args("backup --follow archive --full-every 1s --cluster cluster.json".split(' '));
    line.current_dir(directory).env("GRYADKA_CACERT", &trusted).env("GRYADKA_TOKEN", token);
    let follower = start(line, &directory.join("follower.log"));
    wait_for_log(&follower, "saved");
    std::fs::write(&trusted, "half written").unwrap();
    wait_for_log(&follower, "keeping the previous certificates");
    let saved = || follower.log().matches("saved").count();
    let known = saved();
    wait_until("it goes on", || saved() > known);
}
