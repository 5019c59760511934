//! Reverts and restores at a quota, in the default mode `fit`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::Site;
use crate::support::{get, program, wait_until};

const FIT: &str = "--quota-backend-bytes=1000000";

/// Returns standard output and standard error.
fn operate(site: &Site, member: u8, line: &str) -> Result<String, String> {
    let (tool, url) = (program("gryadkactl"), site.url(member));
    let line = format!(
        "GRYADKA_TIMEOUT=2m XDG_STATE_HOME=$PWD {} {line} --endpoints {url}",
        tool.display()
    );
    site.shell(&format!("{line} >output 2>&1 || {{ cat output >&2; false; }}; cat output"))
}

/// Returns the revision.
fn put(site: &Site, key: &str, bytes: usize) -> String {
    let put = json!({ "key": STANDARD.encode(key), "value": STANDARD.encode(vec![0; bytes]) });
    site.call(1, "kv/put", &put)["header"]["revision"].as_str().unwrap().into()
}

/// A member counts its bytes only now and then, and an earlier count may also have found no keys.
fn delete_all(site: &Site) {
    let is_counted_empty = || {
        let metrics = get(&format!("{}/metrics", site.url(1)));
        metrics.text().contains("gryadka_room_live_bytes{limit=\"quota\"} 0\n")
    };
    wait_until("the member has counted the keys", || !is_counted_empty());
    operate(site, 1, "v3 del --prefix --yes ''").unwrap();
    wait_until("the member has counted the deletion", is_counted_empty);
}

fn count(site: &Site, member: u8, revision: &str) -> usize {
    operate(site, member, &format!("v3 ls / --rev {revision}")).unwrap().lines().count()
}

#[test]
fn older_history_makes_room_for_a_revert_and_a_restore() {
    let site = Site::new();
    let _member = site.start(1, FIT);
    put(&site, "/shop", 300_000);
    for _ in 0..9 {
        put(&site, "state", 50_000);
    }
    operate(&site, 1, "backup saved").unwrap();
    let good = put(&site, "/today", 1);
    delete_all(&site);
    let preview = operate(&site, 1, "restore saved --dry-run").unwrap();
    assert!(preview.contains("would first be saved"), "{preview}");
    operate(&site, 1, &format!("revert --prefix / --to {good} --yes")).unwrap();
    assert_eq!([count(&site, 1, "current"), count(&site, 1, &good)], [2, 2]);
    // What a merge replaces is no longer live.
    put(&site, "/more", 400_000);
    operate(&site, 1, "restore saved --merge replace").unwrap();
}

#[test]
fn a_revert_that_would_push_out_the_deleted_keys_writes_nothing() {
    let site = Site::new();
    let _member = site.start(1, FIT);
    put(&site, "/shop", 450_000);
    let good = put(&site, "/today", 1);
    delete_all(&site);
    let revert = format!("revert --prefix /shop --to {good} --yes");
    let error = operate(&site, 1, &revert).unwrap_err();
    assert!(error.contains(&format!("to keep revision {good}")), "{error}");
    assert_eq!([count(&site, 1, "current"), count(&site, 1, &good)], [0, 2]);
}

#[test]
fn a_restore_that_pushes_out_the_deleted_keys_prints_a_merge_that_fits() {
    for line in [
        "restore saved",
        "restore saved --merge keep",
        "restore saved --ignore-limits",
        "restore saved --merge replace",
    ] {
        let site = Site::new();
        let _member = site.start(1, FIT);
        put(&site, "/shop", 450_000);
        operate(&site, 1, "backup saved").unwrap();
        put(&site, "/today", 1);
        delete_all(&site);
        // The last merge finds a cluster that is not empty.
        if line.ends_with("replace") {
            put(&site, "/shop", 1);
        }
        let output = operate(&site, 1, line).unwrap();
        operate(&site, 1, "v3 compact current").unwrap();
        let merge = output.lines().find_map(|line| line.strip_prefix("  gryadkactl ")).unwrap();
        site.shell(&format!("GRYADKA_TIMEOUT=2m {} {merge}", program("gryadkactl").display()))
            .unwrap();
        assert_eq!(count(&site, 1, "current"), 2, "{line}");
    }
}

#[test]
fn a_new_cluster_that_is_too_small_fails_the_dry_run_and_stays_open() {
    let site = Site::new();
    let _members = [site.start(1, ""), site.start(2, "--quota-backend-bytes=100000")];
    put(&site, "/shop", 200_000);
    operate(&site, 1, "backup saved").unwrap();
    site.call(2, "kv/range", &json!({ "key": "aw==" }));
    for line in ["restore saved --dry-run", "restore saved"] {
        let error = operate(&site, 2, line).unwrap_err();
        assert!(error.contains("left in its quota"), "{error}");
    }
    assert_eq!(count(&site, 2, "current"), 0);
}
