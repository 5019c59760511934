//! `gryadkactl` with etcdctl's options, variables and default endpoint.

use crate::support::hosts::run_on_own_host;

/// `fails TEXT COMMAND...` requires that the command fails with TEXT in its output.
pub(super) fn run(script: &str) {
    const PRELUDE: &str = r#"set -x
        fails() { if "${@:2}" >out 2>&1; then exit 1; fi; cat out; grep -q -- "$1" out; }"#;
    run_on_own_host(&format!("{PRELUDE}\n{script}"));
}

#[test]
fn the_default_endpoint_serves_all_but_destructive_commands() {
    run(include_str!("etcdctl/the_default_endpoint_serves_all_but_destructive_commands.sh"));
}

#[test]
fn options_beat_our_variables_which_beat_those_of_etcdctl() {
    run(include_str!("etcdctl/options_beat_our_variables_which_beat_those_of_etcdctl.sh"));
}

#[test]
fn a_users_file_and_its_tokens_may_come_from_a_windows_editor() {
    run(include_str!("etcdctl/a_users_file_and_its_tokens_may_come_from_a_windows_editor.sh"));
}

#[test]
fn the_chart_logs_in_whether_or_not_a_password_was_set_with_an_editors_bytes() {
    run(include_str!(
        "etcdctl/the_chart_logs_in_whether_or_not_a_password_was_set_with_an_editors_bytes.sh"
    ));
}
