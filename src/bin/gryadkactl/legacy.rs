//! Translates command lines of the first release (900dea8) to the current syntax.
//!
//! That release took the cluster file of `status`, `acceptors` and `chaos` as the first
//! positional argument, and allowed spaces between `--endpoints`. clap cannot declare
//! either form beside the current one. Where both readings are valid, the current one wins.

use std::env;
use std::ffi::OsString;
use std::path::Path;

use gryadka::client::Endpoint;
use gryadka::config::Cluster;

use super::etcdctl::SWITCHES;

/// The options of the translated commands that take no value.
const FLAGS: [&str; 6] = ["--all", "--delay", "--deleted", "--process", "--recursive", "--yes"];

/// Returns the command line, program name first, in the current syntax.
pub fn translate(original: Vec<OsString>) -> Vec<OsString> {
    let words: Option<Vec<&str>> = original.iter().map(|word| word.to_str()).collect();
    match words.as_deref().and_then(rewrite) {
        Some(words) => words.into_iter().map(OsString::from).collect(),
        None => original,
    }
}

/// Rewrites the words in the current syntax. Returns `None` if they need no translation.
fn rewrite(words: &[&str]) -> Option<Vec<String>> {
    let is_nested = matches!(*words.get(1)?, "acceptors" | "chaos");
    let (command, arguments) = words.split_at_checked(if is_nested { 3 } else { 2 })?;
    let positions = positional_indices(arguments);
    let (first, count) = (*positions.first()?, positions.len());
    let cluster_first = || cluster_to_option(arguments, first);
    let arguments = match (&command[1..], count) {
        // There is one more positional argument than today's syntax takes: the cluster file.
        (["status"] | ["acceptors", "dump" | "rescan"] | ["chaos", "heal"], 1)
        | (["acceptors", "grow" | "shrink" | "ls" | "wipe"], 2)
        | (["acceptors", "replace"], 3)
        | (["acceptors", "add-accept" | "add-prepare" | "rm-accept" | "rm-prepare"], 4)
        | (["chaos", "upload" | "get" | "kill" | "revive" | "isolate"], 2)
        | (["chaos", "edit"], 4) => cluster_first(),
        (["chaos", "get" | "partition"], _) if is_cluster_file(arguments[first]) => cluster_first(),
        (["get" | "del" | "ls" | "incr"], 2..) | (["put"], 3..) | (["cas"], 4..) => {
            join_endpoints(arguments)
        }
        _ => None,
    }?;
    Some([owned(command), arguments].concat())
}

/// The indices of the arguments that are neither options nor option values.
fn positional_indices(arguments: &[&str]) -> Vec<usize> {
    let mut indices = Vec::new();
    let mut rest = arguments.iter().enumerate();
    while let Some((index, word)) = rest.next() {
        if *word == "--" {
            indices.extend(index + 1..arguments.len());
            break;
        } else if !is_option(word) {
            indices.push(index);
        } else if takes_next_word(word) {
            rest.next();
        }
    }
    indices
}

fn is_option(word: &str) -> bool {
    matches!(word.as_bytes(), [b'-', next, ..] if !next.is_ascii_digit())
}

fn takes_next_word(option: &str) -> bool {
    match option.starts_with("--") {
        true => !option.contains('=') && !FLAGS.contains(&option) && !SWITCHES.contains(&option),
        false => option.len() == 2,
    }
}

fn is_option_named(word: &str, name: &str) -> bool {
    word.split('=').next() == Some(name)
}

/// Whether `word` is a cluster file and not a node name, for commands that may start with either.
fn is_cluster_file(word: &str) -> bool {
    let path = Path::new(word);
    match env::var_os("GRYADKA_CLUSTER") {
        // An unrelated file may have the name of a node.
        Some(_) => path.is_file() && Cluster::load(path).is_ok(),
        None => word.ends_with(".json") || path.exists(),
    }
}

/// Turns the argument at `index` into `--cluster`, unless that option is present.
fn cluster_to_option(arguments: &[&str], index: usize) -> Option<Vec<String>> {
    if arguments.iter().any(|word| is_option_named(word, "--cluster")) {
        return None;
    }
    let mut arguments = owned(arguments);
    let file = arguments.remove(index);
    arguments.insert(0, format!("--cluster={file}"));
    Some(arguments)
}

/// Turns `--endpoints A B` into `--endpoints A,B` if every word up to the next option is
/// an endpoint.
fn join_endpoints(arguments: &[&str]) -> Option<Vec<String>> {
    let mut options = arguments.iter().take_while(|word| **word != "--");
    let (before, rest) = arguments.split_at(options.position(|word| *word == "--endpoints")? + 1);
    let (endpoints, after) = rest.split_at(rest.iter().take_while(|word| !is_option(word)).count());
    let joined = endpoints.join(",");
    let is_valid = joined.split(',').all(|endpoint| endpoint.parse::<Endpoint>().is_ok());
    is_valid.then(|| [owned(before), vec![joined], owned(after)].concat())
}

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}
