//! docs/reference/gryadkactl.md names every command that `--help` lists, and no unknown option.

use std::process::Command;

use crate::support::program;

const PAGE: &str = include_str!("../../../docs/reference/gryadkactl.md");

/// The help of a command and of all commands below it, each with the command's words.
fn helps(words: &[String]) -> Vec<(Vec<String>, String)> {
    let output = Command::new(program("gryadkactl")).args(words).arg("--help").output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let section = help.lines().skip_while(|line| *line != "SUBCOMMANDS:").skip(1);
    let lines = section.take_while(|line| !line.is_empty());
    // A continued description is indented further, and so has an empty first word.
    let names = lines.filter_map(|line| line.strip_prefix("    ")?.split(' ').next());
    let mut all = Vec::new();
    for name in names.filter(|name| !["", "help"].contains(name)) {
        all.extend(helps(&[words, &[name.to_owned()]].concat()));
    }
    all.push((words.to_vec(), help));
    all
}

#[test]
fn the_page_of_gryadkactl_is_current() {
    let helps = helps(&[]);
    assert!(helps.len() > 1, "{helps:?}");
    let code = Vec::from_iter(PAGE.split('`').skip(1).step_by(2));
    for (words, _) in &helps {
        let Some(name) = words.last() else { continue };
        // A row may leave out the parent, as in "`chaos upload`, `edit`".
        let begins =
            |span: &&str, begin: &str| format!("{span} ").starts_with(&format!("{begin} "));
        let is_in_row = |row: &str| {
            row.starts_with(&format!("| `{} ", words[0]))
                && row.split('`').any(|span| begins(&span, name))
        };
        let command = words.join(" ");
        let is_named =
            code.iter().any(|span| begins(span, &command)) || PAGE.lines().any(is_in_row);
        assert!(is_named, "the page does not name `{command}`");
    }
    let options =
        code.iter().flat_map(|span| span.split([' ', ',', '\n'])).filter(|it| it.starts_with("--"));
    // These are flags of the servers.
    for option in options.filter(|it| !["--await-restore", "--enable-v2"].contains(it)) {
        assert!(helps.iter().any(|(_, help)| help.contains(option)), "no command has {option}");
    }
}
