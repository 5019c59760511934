//! The files of the Debian package, and what the journal gets. `bin/campaign package` installs it.

use crate::support::hosts::run_on_own_host;

#[test]
fn the_units_start_with_the_shipped_settings() {
    run_on_own_host(include_str!("package/the_units_start_with_the_shipped_settings.sh"));
}

#[test]
fn a_purge_removes_the_links_to_the_packages_units_and_no_others() {
    let left = run_on_own_host(include_str!(
        "package/a_purge_removes_the_links_to_the_packages_units_and_no_others.sh"
    ));
    assert_eq!(left, "5\netcd.service\ngryadka@own.service\n");
}

#[test]
fn only_the_journal_gets_priorities() {
    run_on_own_host(include_str!("package/only_the_journal_gets_priorities.sh"));
}
