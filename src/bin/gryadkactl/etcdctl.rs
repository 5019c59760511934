//! Accepts global options before the command, as etcdctl does, and explains its missing commands.

use std::ffi::OsString;

/// The options that may precede the command. Each takes a value.
const GLOBAL_OPTIONS: [&str; 16] = [
    "--auth-jwt-token",
    "--cacert",
    "--cert",
    "--cluster",
    "--command-timeout",
    "--dial-timeout",
    "--endpoints",
    "--keepalive-time",
    "--keepalive-timeout",
    "--key",
    "--password",
    "--timeout",
    "--user",
    "--write",
    "--write-out",
    "-w",
];
/// The global options that take no value, or one only after `=`.
const SWITCHES: [&str; 4] =
    ["--debug", "--insecure-skip-tls-verify", "--insecure-transport", "--no-discovery"];
/// The commands whose subcommands take the global options.
const GROUPS: [&str; 4] = ["acceptors", "chaos", "upgrade", "v3"];

/// Moves the command in front of the global options. The binary's name stays first.
pub fn with_command_first(mut words: Vec<OsString>) -> Vec<OsString> {
    move_command_to(1, &mut words);
    if words.get(1).is_some_and(|word| GROUPS.iter().any(|group| word == group)) {
        move_command_to(2, &mut words);
    }
    words
}

fn move_command_to(start: usize, words: &mut [OsString]) {
    let mut index = start;
    while let Some(word) = words.get(index).map(|word| word.to_string_lossy()) {
        if !word.starts_with('-') {
            words[start..=index].rotate_right(1);
            return;
        }
        match word.split_once('=') {
            Some((name, _)) if GLOBAL_OPTIONS.contains(&name) || SWITCHES.contains(&name) => {
                index += 1
            }
            None if SWITCHES.contains(&&*word) => index += 1,
            None if GLOBAL_OPTIONS.contains(&&*word) => index += 2,
            _ => return,
        }
    }
}

/// Returns an error with advice if the command is one that users expect but this tool lacks.
pub fn redirection(words: &[OsString]) -> Option<String> {
    let command = words.iter().skip(1).find(|word| *word != "v3" && *word != "help")?.to_str()?;
    let advice = match command {
        "user" if words.len() == 3 && words[2] == "list" => {
            return Some("error: give a users file, or use `etcdctl user list`.".into());
        }
        "get" if words.iter().take_while(|word| *word != "--").any(|word| word == "--prefix") => {
            return Some("error: `get` reads one key. Use `gryadkactl v3 ls PREFIX`.".into());
        }
        "member" | "members" => {
            "`gryadkactl status` shows the members. To change them, use `etcdctl member` on Raft, \
             and `gryadkactl acceptors` on CASPaxos"
        }
        "snapshot" => {
            "Use `gryadkactl backup` and `gryadkactl restore`. For a file in etcd's format, use \
             `gryadkactl export-etcd`, or `etcdctl snapshot save` on gryadka-etcd"
        }
        "undo" | "undelete" | "rollback" => {
            "Find the change with `gryadkactl history`, and undo it with `gryadkactl revert`"
        }
        "endpoint" => "Use `gryadkactl status` or `etcdctl endpoint`",
        "compaction" => "Use `gryadkactl v3 compact` or `etcdctl compaction`",
        "compact" if words[1] == "compact" => "Use `gryadkactl v3 compact`",
        "version" => "Use `gryadkactl --version`",
        "alarm" | "auth" | "defrag" | "lease" | "make-mirror" | "move-leader" | "role" | "txn" => {
            &format!("Use `etcdctl {command}`")
        }
        _ => return None,
    };
    Some(format!("error: there is no command `{command}`. {advice}."))
}
