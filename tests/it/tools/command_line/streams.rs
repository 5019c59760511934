//! What commands read and write: standard streams, existing files, and handwritten lines.

use std::fs;

use super::shell;
use crate::support::{Cluster, Protocol};

fn run(cluster: &Cluster, line: &str, code: i32) -> (String, String) {
    let exports = "export GRYADKA_CLUSTER=cluster.json GRYADKA_TIMEOUT=100s";
    shell(cluster.dir.path(), &format!("{exports}; {line}"), code)
}

#[test]
fn a_dash_is_the_standard_stream_and_only_the_same_kind_is_replaced() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let ok = |line: &str| run(&cluster, line, 0);
    ok("gryadkactl put a 1; gryadkactl v3 put b 2");
    assert_eq!(ok("gryadkactl get --cluster - a -o - <cluster.json").0, "1");
    assert_eq!(ok("gryadkactl backup - | cat >saved").1, "2 keys\n");
    assert!(ok("gryadkactl export-etcd - | cat >snapshot").1.ends_with("saved revision 2\n"));
    let import = format!("gryadkactl import-etcd {} --output - | cat >imported", cluster.host(0));
    assert_eq!(ok(&import).1, "1 keys\n");
    let verify = "for f in saved snapshot imported; do gryadkactl backup --verify - <$f; done";
    assert_eq!(ok(verify).0, "2 keys\n1 keys\n1 keys\n");
    assert!(run(&cluster, "gryadkactl backup - >/dev/full", 1).1.contains("cannot be written"));

    let suite = "perseus suite static cluster.json --requests 2 --timeout 100s --plot";
    let (svg, report) = ok(&format!("{suite} - | tee plot"));
    assert!(svg.starts_with('<') && svg.trim_end().ends_with("</svg>"), "{svg}");
    assert!(report.starts_with("# "), "{report}");
    assert!(!cluster.dir.path().join("-").exists());

    ok(&format!("{suite} plot; gryadkactl backup saved; gryadkactl export-etcd snapshot"));
    ok("touch empty; gryadkactl backup empty; mkdir out; cp cluster.json out/p1.json");
    for line in ["backup snapshot", "export-etcd saved", "deploy out/p1.json --out out"] {
        let error = run(&cluster, &format!("gryadkactl {line}"), 2).1;
        assert!(error.contains("is not overwritten"), "{line}: {error}");
    }
    ok("cmp cluster.json out/p1.json");
}

#[test]
fn a_value_comes_from_standard_input_or_from_a_file() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let ok = |line: &str| run(&cluster, line, 0).0;
    let client = concat!(env!("CARGO_MANIFEST_DIR"), "/bin/client.sh cluster.json");
    ok(&format!("printf %s @literal | {client} put k -"));
    assert_eq!(ok("gryadkactl get k"), "@literal\n");

    ok("printf new | gryadkactl cas k @<(printf %s @literal) -");
    ok("printf new | gryadkactl cas k - @<(printf newer)");
    assert_eq!(ok("gryadkactl get k"), "newer\n");
    assert!(run(&cluster, "gryadkactl cas k - -", 2).1.contains("only one of OLD and NEW"));

    // For the script, any other word that starts with a dash is a key or a value.
    ok(&format!("{client} put -k --value"));
    assert_eq!(ok(&format!("{client} get -k")), "--value\n");
    assert!(run(&cluster, &format!("{client} put k --"), 2).1.contains("Invalid operation"));
}

#[test]
fn lines_are_read_as_people_save_them() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let clean = r#"{"key":"a","value":"я"}
{"v3Key":"b","value":"2","createRevision":2,"modRevision":2,"version":1}
"#;
    let saved = "\u{feff}{\"value\":\"я\",\"key\":\"a\"}\r\n\r\n\
        { \"createRevision\":2,\"modRevision\":2,\"v3Key\":\"b\",\"value\":\"2\",\"version\":1 }";
    let utf16: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for lines in [clean.as_bytes(), saved.as_bytes(), &utf16] {
        fs::write(cluster.dir.path().join("lines"), lines).unwrap();
        let line = "gryadkactl restore --lines - --merge replace <lines
            gryadkactl get a; gryadkactl v3 get b; gryadkactl del a; gryadkactl v3 del b";
        assert_eq!(run(&cluster, line, 0).0, "2 keys written\nя\n2\nOK\nOK\n");
    }
    // Half of a surrogate pair must not become a replacement character.
    let broken = utf16.chunks(2).flat_map(|unit| if unit == b"2\0" { b"\0\xd8" } else { unit });
    fs::write(cluster.dir.path().join("lines"), Vec::from_iter(broken.copied())).unwrap();
    let error = run(&cluster, "gryadkactl restore --lines lines", 2).1;
    assert!(error.contains("line 3: the text is not valid UTF-16LE"), "{error}");
    let misspelled = r#"echo '{"key":"a","value":"on","TTL":600}' | gryadkactl restore --lines -"#;
    assert!(run(&cluster, misspelled, 2).1.contains("line 1: unknown field `TTL`"));
    run(&cluster, "gryadkactl get a", 3);
}

#[test]
fn a_writer_puts_selected_lines_back() {
    let (dir, address) = (crate::support::directory(), crate::support::own_address());
    let line = format!(
        "address={address}\n{}",
        include_str!("streams/a_writer_puts_selected_lines_back.sh")
    );
    let (output, error) = shell(dir.path(), &line, 0);
    assert_eq!(output, "OK\n1 keys written\nsaved\n");
    assert!(error.contains("warning: indices were not raised"), "{error}");
}

#[test]
fn a_command_that_repeats_its_output_ends_when_its_reader_has_left() {
    super::etcdctl::run(include_str!(
        "streams/a_command_that_repeats_its_output_ends_when_its_reader_has_left.sh"
    ));
}
