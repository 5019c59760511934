//! Commands and flags of earlier releases.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::support::{Cluster, Protocol, program, use_programs};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Runs a shell command with the binaries and scripts on its path. Returns its stdout on
/// success and its stderr otherwise.
#[track_caller]
fn run(dir: &Path, line: &str, status: i32) -> String {
    let binaries = program("gryadka").with_file_name("");
    let path = format!("{}:{ROOT}/bin:{}", binaries.display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.args(["-c", line]).current_dir(dir).env_clear().env("PATH", path);
    use_programs(&mut shell);
    let output = shell.output().unwrap();
    assert_eq!(output.status.code(), Some(status), "{line}: {output:?}");
    String::from_utf8(if status == 0 { output.stdout } else { output.stderr }).unwrap()
}

/// The usage line of a help text, without the placeholders for optional flags.
fn usage(help: &str) -> String {
    let line = help.split_once("USAGE:\n").unwrap().1.lines().next().unwrap();
    let words = line.split_whitespace();
    let words = words.filter(|word| !["[FLAGS]", "[OPTIONS]", "[--]"].contains(word));
    words.collect::<Vec<_>>().join(" ")
}

/// The options that a help text declares, in the notation of the pinned list.
fn options(help: &str) -> Vec<String> {
    let declares = |line: &&str| line.starts_with("    -") || line.starts_with("        --");
    let declarations = help.lines().filter(declares).map(|line| {
        let declaration = line.trim().split("  ").next().unwrap().replace(", ", ",");
        // A switch may take an optional value after `=`.
        let declaration = declaration.trim_end_matches("=<BOOL>").to_owned();
        declaration.split_once(' ').map_or(declaration.clone(), |(names, _)| format!("{names}="))
    });
    let variables = help.split("[env:").skip(1);
    let variables =
        variables.map(|rest| format!("${}", rest.split(['=', ']']).next().unwrap().trim()));
    declarations.chain(variables).collect()
}

#[test]
fn every_command_and_option_of_f643916_exists() {
    assert_commands_exist(include_str!("command_line_f643916.txt"), 61);
}

#[test]
fn every_command_and_option_of_ac5bc9ee_exists() {
    assert_commands_exist(include_str!("command_line_ac5bc9ee.txt"), 30);
}

#[test]
fn every_command_and_option_of_4fb07ad4_exists() {
    assert_commands_exist(include_str!("command_line_4fb07ad4.txt"), 12);
}

#[test]
fn every_command_and_option_of_0_7_0_exists() {
    assert_commands_exist(include_str!("command_line_0.7.0.txt"), 34);
}

/// The programs of 0.9.0 have the same commands and options.
#[test]
fn every_command_and_option_of_0_8_0_exists() {
    assert_commands_exist(include_str!("command_line_0.8.0.txt"), 33);
}

fn assert_commands_exist(pinned: &str, count: usize) {
    let pinned: Vec<_> = pinned.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(pinned.len(), count);
    for line in pinned {
        let (expected_usage, expected_options) = line.split_once(" | ").unwrap();
        let words = expected_usage.split(' ').take_while(|word| !word.starts_with(['<', '[', '-']));
        let command = words.collect::<Vec<_>>().join(" ");
        let help = run(Path::new(ROOT), &format!("{command} --help"), 0);
        // Some commands now take --endpoints instead.
        let optional = expected_usage.replace(" --cluster <CLUSTER.json>", "");
        let repeated = format!("{expected_usage}...");
        let accepted = [expected_usage, &optional, &repeated];
        assert!(accepted.contains(&&*usage(&help)), "{line}: {help}");
        let found = options(&help);
        for option in expected_options.split(' ') {
            assert!(found.iter().any(|it| it == option), "{command}: no {option} in {found:?}");
        }
    }
}

#[test]
fn every_released_script_exists() {
    let scripts = "autoconfig_remote_servers.sh bench campaign chaos-client.sh check client.sh \
        concurrent-suite.sh example.sh gryadka import-gryadka.sh init-proposer.sh init-redis.sh \
        lab lint node-control.sh optimize package raftexample raftkvd release start_server.sh \
        stop_server.sh suite.sh test.sh";
    for name in scripts.split(' ') {
        let mode = fs::metadata(format!("{ROOT}/bin/{name}")).expect(name).permissions().mode();
        assert_ne!(mode & 0o100, 0, "{name} is not executable");
    }
}

#[test]
fn the_cluster_file_may_be_the_first_positional_argument() {
    let dir = tempfile::tempdir().unwrap();
    for line in [
        "status absent.json",
        "status --wait 1s -wjson absent.json",
        "acceptors dump --patience=3s -w json absent.json",
        "acceptors rescan absent.json --rate 5 --patience 3s",
        "acceptors grow absent.json a1",
        "acceptors shrink -- absent.json -a1",
        "acceptors replace absent.json a1 a2",
        "acceptors ls --deleted absent.json a1",
        "acceptors wipe absent.json a1",
        "acceptors add-accept absent.json all a1 1",
        "acceptors add-prepare absent.json all a1 1",
        "acceptors rm-accept absent.json all a1 1",
        "acceptors rm-prepare absent.json all a1 1",
        "chaos upload --delay absent.json matrix",
        "chaos edit absent.json 0 1 0.5",
        "chaos get absent.json",
        "chaos get absent.json p1",
        "chaos kill --process absent.json p1",
        "chaos revive absent.json p1",
        "chaos isolate absent.json p1",
        "chaos partition absent.json p1 / p2",
        "chaos heal absent.json",
    ] {
        // The file is opened only after all arguments are accepted.
        let error = run(dir.path(), &format!("gryadkactl {line}"), 2);
        assert!(error.starts_with("absent.json: "), "{line}: {error}");
    }
}

#[test]
fn mistakes_are_not_read_as_the_syntax_of_900dea8() {
    let dir = tempfile::tempdir().unwrap();
    for (line, expected) in [
        ("gryadkactl status a.json --cluster b.json", "'a.json' which wasn't expected"),
        ("gryadkactl status a.json b.json", "wasn't expected"),
        ("gryadkactl acceptors grow a4", "give --cluster"),
        ("gryadkactl chaos get p1", "give --cluster"),
        ("gryadkactl put --endpoints 127.0.0.1:1 k two words", "'words' which wasn't expected"),
        ("client.sh c.json put k --", "Invalid operation"),
    ] {
        let error = run(dir.path(), line, 2);
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn commands_of_900dea8_operate_a_cluster() {
    let cluster = Cluster::start_with_chaos(Protocol::Caspaxos, 3);
    let ok = |line: &str| run(cluster.dir.path(), line, 0);
    assert!(ok("gryadkactl status cluster.json --wait 60s").contains("p3"));
    assert!(ok("gryadkactl acceptors dump cluster.json --patience 60s").contains("a3"));
    ok("client.sh cluster.json put -k --value");
    assert_eq!(ok("client.sh cluster.json get -k"), "--value\n");

    // Only the second endpoint is up.
    let (down, up) = (format!("{}:1", cluster.address), cluster.host(0));
    ok(&format!("gryadkactl put k v --endpoints {down} {up}"));
    assert_eq!(ok(&format!("gryadkactl get --endpoints {down} {up} -w simple k")), "v\n");
    let error = run(cluster.dir.path(), &format!("perseus run --endpoints n={down} n={up}"), 2);
    assert!(error.contains("two nodes are called \"n\""), "{error}");

    // The argument overrides the environment.
    ok("GRYADKA_CLUSTER=absent.json gryadkactl chaos partition cluster.json p1 / p2,p3");
    let matrix = "0.00 1.00 1.00\n1.00 0.00 0.00\n1.00 0.00 0.00\n";
    assert_eq!(ok("GRYADKA_CLUSTER=absent.json gryadkactl chaos get cluster.json"), matrix);
}

#[test]
fn f643916_wins_where_the_releases_conflict() {
    let cluster = Cluster::start_with_chaos(Protocol::Caspaxos, 1);
    let dir = cluster.dir.path();
    let ok = |line: &str| run(dir, &format!("export GRYADKA_CLUSTER=cluster.json; {line}"), 0);
    ok("printf %s @literal | client.sh cluster.json put k -");
    assert_eq!(ok("gryadkactl get k"), "@literal\n");

    ok("printf new | gryadkactl cas k @<(printf %s @literal) -");
    ok("printf new | gryadkactl cas k - @<(printf newer)");
    assert_eq!(ok("gryadkactl get k"), "newer\n");
    assert!(run(dir, "gryadkactl cas k - -", 2).contains("only one of OLD and NEW"));

    // A key that looks like an endpoint is still a key.
    let host = cluster.host(0);
    ok(&format!("gryadkactl put --endpoints {host} {host} {host}"));
    assert_eq!(ok(&format!("gryadkactl ls --endpoints {host} {host}")), format!("{host}\n"));

    // A node name is still a node name when a file has the same name.
    assert_eq!(
        ok("mkdir sub && cp cluster.json sub && cd sub && touch p1 && gryadkactl chaos get p1"),
        "0.00\n"
    );
}

#[test]
fn start_patience_is_the_fallback_for_start_timeout() {
    for (variables, used) in
        [("START_PATIENCE=old", "\"old\""), ("START_PATIENCE=old START_TIMEOUT=new", "\"new\"")]
    {
        let line = format!("source bin/lib.sh; {variables} wait_and_upload absent.json ''");
        let error = run(Path::new(ROOT), &line, 1);
        assert!(error.contains("--wait") && error.contains(used), "{error}");
    }
}
