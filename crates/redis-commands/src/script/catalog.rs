//! The checks that Redis 7.0 applies to a script's command before running it.
//!
//! The wording matters to clients. For example, Redisson takes a reply that begins with `ERR
//! unknown command` to mean that `EVALSHA_RO` is unknown, and resends its script forever.

use bytes::Bytes;

use crate::command::words::is;

/// Redis's command table, with entries `NAME:ARITY` or `NAME|SUBCOMMAND:ARITY`. A negative arity is
/// a minimum, and `!` marks the commands that scripts must not call. The last line has the commands
/// that this server supports although Redis 7.0 does not.
pub(super) const COMMANDS: &str = include_str!("redis-commands.txt");

/// Why Redis does not run a script's command.
#[derive(Clone, Copy, PartialEq, Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error("ERR Please specify at least one argument for this redis lib call")]
    Empty,
    #[error("ERR Unknown Redis command called from script")]
    Unknown,
    #[error("ERR Wrong number of args calling Redis command from script")]
    Arity,
    #[error("ERR This Redis command is not allowed from script")]
    NotAllowed,
}

/// Succeeds if Redis would run the command.
pub(super) fn check(words: &[Bytes]) -> Result<(), CallError> {
    let name = words.first().ok_or(CallError::Empty)?;
    let rule = find(name, words.get(1)).ok_or(CallError::Unknown)?;
    let arity: isize = rule.trim_end_matches('!').parse().expect("the list is valid");
    if words.len() < arity.unsigned_abs() || (arity > 0 && words.len() > arity.unsigned_abs()) {
        return Err(CallError::Arity);
    }
    if rule.ends_with('!') { Err(CallError::NotAllowed) } else { Ok(()) }
}

/// Returns the text after the colon in a command's entry. Subcommands follow their command.
fn find(name: &[u8], argument: Option<&Bytes>) -> Option<&'static str> {
    let mut found = None;
    for (entry, rule) in COMMANDS.split_ascii_whitespace().filter_map(|it| it.split_once(':')) {
        match (entry.split_once('|'), argument) {
            (None, _) if is(name, entry) => found = Some(rule),
            (Some((command, subcommand)), Some(argument)) if is(name, command) => {
                if is(argument, subcommand) {
                    return Some(rule);
                }
                found = None;
            }
            _ => {}
        }
    }
    found
}
