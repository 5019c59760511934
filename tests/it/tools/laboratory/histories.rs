//! `perseus check` judges or rejects everything in a history.

use std::process::Command;

use crate::support::program;

/// Writes 1, writes 2, reads 1.
const STALE: &str = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":0,"type":"invoke","f":"write","value":2}
{"process":0,"type":"ok","f":"write","value":2}
{"process":7,"type":"invoke","f":"read","value":null}
{"process":7,"type":"ok","f":"read","value":1}
"#;

fn valid() -> String {
    STALE.replace(r#""read","value":1"#, r#""read","value":2"#)
}

fn with_field(history: &str, name: &str, values: [u8; 6]) -> String {
    let add = |(line, value): (&str, u8)| line.replace('}', &format!(",\"{name}\":{value}}}\n"));
    history.lines().zip(values).map(add).collect()
}

#[track_caller]
fn expect(history: &str, code: i32, message: &str) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, history).unwrap();
    let output = Command::new(program("perseus")).arg("check").arg(file.path()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && text.contains(message), "{history}\n{text}");
}

#[test]
fn the_verdict_does_not_depend_on_the_spelling() {
    for (history, code, message) in [(STALE, 1, "not linearizable"), (&valid(), 0, "3 requests")] {
        for process in ["7.0", "-7", r#""7""#, r#""reader""#, r#""nemesis""#] {
            expect(&history.replace('7', process), code, message);
        }
        let edn = history.replace("\":", " ").replace("\",", ",").replace('"', ":");
        let edn = edn.replace("null", "nil").replace('{', "#jepsen.history.Op{");
        for variant in [
            format!("; first\n{edn}; last"),
            format!("\u{feff}{}", history.replace('\n', "\r\n")),
            format!("[\n{}\n]", history.trim().replace('\n', ",")),
            format!(r#"{history}{{"process":"nemesis","type":"info","f":"start"}}"#),
            with_field(history, "time", [1, 2, 2, 3, 4, 5]),
        ] {
            expect(&variant, code, message);
        }
    }
}

#[test]
fn the_key_field_selects_the_register() {
    expect(&with_field(STALE, "key", [1, 1, 2, 2, 1, 1]), 0, "3 requests on 2 keys");
    expect(&with_field(&valid(), "key", [1, 1, 2, 2, 1, 1]), 1, "not linearizable");
}

#[test]
fn empty_or_ambiguous_histories_are_rejected() {
    let valid = valid();
    for (history, message) in [
        (String::new(), "nothing to check"),
        ("[{:process :nemesis, :type :info, :f :start}]".into(), "nothing to check"),
        (valid.replace("\"ok", "\"info"), "nothing to check"),
        (valid.replace('7', "null"), ":process must be"),
        (valid.replace('7', "0.5"), ":process must be"),
        (valid.replace(r#","value":2"#, ""), "missing :value"),
        (valid.replacen('1', "3", 1), ":value differs"),
        (valid.replacen("write", "read", 1), ":f differs"),
        (valid.replacen('2', "\"2\"", 2), "two types"),
        (valid.replace('2', "100000000000000000001"), "too large"),
        (valid.replace('1', "[3,4]"), "must have a key or none"),
        (with_field(&valid, "key", [1, 1, 1, 1, 1, 2]), "key differs"),
        (with_field(&valid, "register", [1; 6]), "unknown field"),
        (with_field(STALE, "value", [1; 6]), "duplicate field"),
        (with_field(&valid, "time", [3, 4, 1, 2, 5, 6]), "contradicts the order"),
        (with_field(&valid, "index", [3, 4, 1, 2, 5, 6]), "contradicts the order"),
    ] {
        expect(&history, 2, message);
    }
}
