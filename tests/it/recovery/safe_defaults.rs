//! With default settings, no backup replaces the only good copy, and no restore repeats a fencing
//! token, brings back outdated users or opens a protected store.

use crate::support::hosts::run_on_own_host;

/// `fresh COMMAND...` replaces the server with one on an empty directory, at the default endpoint.
const PRELUDE: &str = include_str!("safe_defaults/prelude.sh");

fn run(script: &str) {
    run_on_own_host(&format!("{PRELUDE}\n{script}"));
}

#[test]
fn a_file_is_replaced_only_by_a_later_one_of_its_cluster() {
    run(include_str!("safe_defaults/a_file_is_replaced_only_by_a_later_one_of_its_cluster.sh"));
}

#[test]
fn the_backup_of_an_etcd_that_began_again_is_kept_although_its_id_is_the_same() {
    run(include_str!(
        "safe_defaults/the_backup_of_an_etcd_that_began_again_is_kept_although_its_id_is_the_same.sh"
    ));
}

#[test]
fn the_v2_backup_of_a_real_etcd_succeeds_and_outlasts_its_data() {
    run(include_str!(
        "safe_defaults/the_v2_backup_of_a_real_etcd_succeeds_and_outlasts_its_data.sh"
    ));
}

#[test]
fn an_archive_keeps_the_last_backup_of_a_lost_cluster_but_not_of_a_compacted_one() {
    // A new etcd has the ID of the lost one.
    for server in ["gryadka-etcd", "etcd"] {
        run(&format!(
            "program={server}\n{}",
            include_str!(
                "safe_defaults/an_archive_keeps_the_last_backup_of_a_lost_cluster_but_not_of_a_compacted_one.sh"
            )
        ));
    }
}

#[test]
fn the_charts_job_keeps_the_last_backup_with_keys_of_each_cluster() {
    run(include_str!(
        "safe_defaults/the_charts_job_keeps_the_last_backup_with_keys_of_each_cluster.sh"
    ));
}

#[test]
fn a_backup_fails_if_its_role_would_omit_keys() {
    run(include_str!("safe_defaults/a_backup_fails_if_its_role_would_omit_keys.sh"));
}

#[test]
fn no_raft_token_repeats_whichever_file_is_restored_or_recovered() {
    run(include_str!(
        "safe_defaults/no_raft_token_repeats_whichever_file_is_restored_or_recovered.sh"
    ));
}

#[test]
fn revisions_pass_32_bits_only_after_a_warning_and_an_exact_bump_avoids_it() {
    run(include_str!(
        "safe_defaults/revisions_pass_32_bits_only_after_a_warning_and_an_exact_bump_avoids_it.sh"
    ));
}

#[test]
fn an_archive_gives_the_users_of_a_time_or_an_error() {
    for server in ["gryadka-etcd", "etcd"] {
        run(&format!(
            "program={server}\n{}",
            include_str!("safe_defaults/an_archive_gives_the_users_of_a_time_or_an_error.sh")
        ));
    }
}

#[test]
fn a_corrupt_full_backup_does_not_bring_back_the_users_before_it() {
    run(include_str!(
        "safe_defaults/a_corrupt_full_backup_does_not_bring_back_the_users_before_it.sh"
    ));
}

#[test]
fn only_a_whole_restore_changes_users_and_none_opens_a_store_unasked() {
    run(include_str!(
        "safe_defaults/only_a_whole_restore_changes_users_and_none_opens_a_store_unasked.sh"
    ));
}

#[test]
fn a_snapshot_records_that_a_users_file_protects_its_keys() {
    run(include_str!("safe_defaults/a_snapshot_records_that_a_users_file_protects_its_keys.sh"));
}

#[test]
fn an_import_from_a_protected_etcd_needs_a_protected_target() {
    run(include_str!("safe_defaults/an_import_from_a_protected_etcd_needs_a_protected_target.sh"));
}

#[test]
fn keys_that_no_client_could_read_are_an_error() {
    run(include_str!("safe_defaults/keys_that_no_client_could_read_are_an_error.sh"));
}
