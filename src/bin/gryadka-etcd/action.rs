//! Parses the arguments that select an action, as opposed to a member's settings.

use std::ffi::OsString;
use std::path::PathBuf;

use config::etcd::releases;

#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    Serve,
    Check,
    /// Holds the minor version of etcd, if the operator has named a release.
    CheckReturn(Option<u8>),
    Rehearse,
    UndoConversion,
    Save(PathBuf),
    Restore {
        file: PathBuf,
        drops_later_writes: bool,
    },
}

impl Action {
    /// Parses the action, and removes its words from the arguments.
    pub fn take(words: &mut Vec<OsString>) -> Result<Action, String> {
        if words.first().is_some_and(|word| word == "undo-conversion") {
            words.remove(0);
            return Ok(Action::UndoConversion);
        }
        if words.first().is_none_or(|word| word != "snapshot") {
            let mut named = releases::ALL.iter().copied();
            let release = named.find(|it| take_flag(words, &format!("check-return=3.{it}")));
            let [checks, rehearses, returns] =
                ["check", "rehearse", "check-return"].map(|name| take_flag(words, name));
            if words.iter().any(|word| word.as_encoded_bytes().starts_with(b"--check-return=")) {
                let all = Vec::from_iter(releases::ALL.iter().map(|it| format!("3.{it}")));
                return Err(format!("--check-return: expected one of {}", all.join(", ")));
            }
            return match [checks, rehearses, returns || release.is_some()] {
                [false, false, false] => Ok(Action::Serve),
                [true, false, false] => Ok(Action::Check),
                [_, true, false] => Ok(Action::Rehearse),
                [false, false, true] => Ok(Action::CheckReturn(release)),
                _ => Err("--check-return cannot be combined with --check or --rehearse".into()),
            };
        }
        let drops_later_writes = words.get(1).is_some_and(|word| word == "restore")
            && take_flag(words, "drop-later-writes");
        let is_file = |word: &&OsString| !word.as_encoded_bytes().starts_with(b"-");
        let file = words.get(2).filter(is_file).map(PathBuf::from);
        let verb = words.get(1).map(|word| word.to_string_lossy().into_owned());
        let action = match (verb.as_deref(), file) {
            (Some("save"), Some(file)) => Action::Save(file),
            (Some("restore"), Some(file)) => Action::Restore { file, drops_later_writes },
            _ if take_flag(words, "help") || take_flag(words, "h") => {
                *words = vec!["--help".into()];
                return Ok(Action::Serve);
            }
            _ => return Err("expected `snapshot save FILE` or `snapshot restore FILE`".into()),
        };
        words.drain(..3);
        Ok(action)
    }
}

fn take_flag(words: &mut Vec<OsString>, name: &str) -> bool {
    let count = words.len();
    let forms =
        ["-", "--"].map(|dashes| [format!("{dashes}{name}"), format!("{dashes}{name}=true")]);
    words.retain(|word| forms.iter().flatten().all(|form| word != form.as_str()));
    words.len() < count
}
