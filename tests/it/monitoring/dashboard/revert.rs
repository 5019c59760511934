//! The commands that "Revert prefix" offers, run in a real shell.

use super::*;

pub fn check(page: &Browser, node: &Node) {
    revert_only_the_deleted_prefix(page, node);
    name_scattered_keys(page, node);
    offer_nothing_for_part_of_a_prefix(page, node);
    spare_later_keys_in_the_prefix(page, node);
    quote_any_prefix(page, node);
    keep_writes_after_a_put(page, node);
    find_the_start_of_a_burst(page, node);
    keep_text_whole(page, node);
}

fn commands(page: &Browser, search: &str, revision: i64) -> Vec<String> {
    visit(page, &format!("changes?prefix={search}"));
    click(page, &(row(revision) + " [name=revert]"));
    shows(page, "#question", "Revert");
    page.screenshot("revert");
    let found = page
        .run("return [...document.querySelectorAll('#question pre')].map(it => it.textContent)");
    click(page, "#decline");
    serde_json::from_value(found).unwrap()
}

fn run(command: &str) {
    let mut shell = Command::new("/bin/bash");
    shell.env("PATH", program("gryadkactl").with_file_name(""));
    let output = shell.args(["-c", &format!("{command} --yes")]).output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
}

/// The keys that the list shows have a longer prefix in common than all deleted keys.
fn revert_only_the_deleted_prefix(page: &Browser, node: &Node) {
    node.put_many(200, |at| format!("/app/cache-{at:03}"));
    let deleted = node.delete_prefix("/app/cache-");
    let bystanders = ["/app/config", "/elsewhere"];
    bystanders.iter().for_each(|key| _ = node.put(key, "later"));
    let [whole, searched] = ["", "/"].map(|search| commands(page, search, deleted));
    let selects = |command: &str, prefix| command.contains(&format!(" --prefix {prefix} --to "));
    assert!(whole.len() == 1 && selects(&whole[0], "/app/cache-"), "{whole:?}");
    assert!(searched[..1] == whole && selects(&searched[1], "/"), "{searched:?}");
    run(&whole[0]);
    assert_eq!(node.value("/app/cache-199").unwrap(), b"v");
    bystanders.iter().for_each(|key| assert_eq!(node.value(key).unwrap(), b"later"));
}

fn name_scattered_keys(page: &Browser, node: &Node) {
    let keys = ["/one", "/on*", "other"];
    keys.iter().for_each(|key| _ = node.put(key, "back"));
    let delete = |key| json!({ "request_delete_range": { "key": STANDARD.encode(key) } });
    let deleted = revision(&node.v3("", "kv/txn", json!({ "success": keys.map(delete) })));
    node.put("/one-more", "later");
    run(&commands(page, "", deleted)[0]);
    keys.iter().for_each(|key| assert_eq!(node.value(key).unwrap(), b"back"));
    assert_eq!(node.value("/one-more").unwrap(), b"later");
}

fn offer_nothing_for_part_of_a_prefix(page: &Browser, node: &Node) {
    let [key, end] = ["/app/cache-010", "/app/cache-190"].map(|key| STANDARD.encode(key));
    let deleted = node.v3("", "kv/deleterange", json!({ "key": key, "range_end": end }));
    assert_eq!(commands(page, "", revision(&deleted)), [""; 0]);
    assert_eq!(commands(page, "/app/", revision(&deleted)).len(), 1);
}

fn spare_later_keys_in_the_prefix(page: &Browser, node: &Node) {
    for count in [3, 200] {
        node.put_many(count, |at| format!("/svc{count}/a{at:03}"));
        let deleted = node.delete_prefix(format!("/svc{count}/"));
        let bystander = format!("/svc{count}/a00-later");
        let [before, after] = [0, 1].map(|at| format!("/svc{count}/a{at:03}"));
        node.put(&before, "later");
        let offered = commands(page, "/svc", deleted);
        [&bystander, &after].iter().for_each(|key| _ = node.put(key, "later"));
        for command in offered {
            assert!(command.ends_with(" --deleted-only"), "{command}");
            run(&command);
            assert_eq!(node.value(format!("/svc{count}/a002")).unwrap(), b"v");
            for key in [&before, &after, &bystander] {
                assert_eq!(node.value(key).unwrap(), b"later", "{command}");
            }
        }
    }
}

fn keep_writes_after_a_put(page: &Browser, node: &Node) {
    ["/set/a", "/set/b"].iter().for_each(|key| _ = node.put(key, "old"));
    let puts = ["/set/a", "/set/b", "/set/c"].map(|key| json!({ "request_put": pair(key, "bad") }));
    let changed = revision(&node.v3("", "kv/txn", json!({ "success": puts })));
    let offered = commands(page, "/set/", changed);
    assert_eq!(offered.len(), 2);
    ["/set/b", "/set/d"].iter().for_each(|key| _ = node.put(key, "later"));
    for command in offered {
        run(&command);
        let found = ["a", "b", "c", "d"].map(|key| node.value(format!("/set/{key}")));
        let expected = [Some("old"), Some("later"), None, Some("later")];
        assert_eq!(found, expected.map(|it| it.map(Vec::from)), "{command}");
    }
}

/// The burst spans two pages of the history, and another key is written during it.
fn find_the_start_of_a_burst(page: &Browser, node: &Node) {
    node.put("/loop/unwanted", "v");
    node.delete_prefix("/loop/unwanted");
    let key = |at| format!("/loop/{at:02}");
    node.put_many(60, key);
    (0..59).for_each(|at| _ = node.delete_prefix(key(at)));
    node.put("/loop/other", "later");
    let last = node.delete_prefix(key(59));
    let offered = commands(page, "/loop/", last);
    assert_eq!(commands(page, "", last), offered);
    run(&offered[1]);
    (0..60).for_each(|at| assert_eq!(node.value(key(at)).unwrap(), b"v"));
    assert_eq!(node.value("/loop/other").unwrap(), b"later");
    assert_eq!(node.value("/loop/unwanted"), None);
}

/// The keys also share the first byte of the letter after the prefix.
fn keep_text_whole(page: &Browser, node: &Node) {
    let keys = ["/город/анапа", "/город/бийск"];
    keys.iter().for_each(|key| _ = node.put(key, "back"));
    let command = &commands(page, "", node.delete_prefix("/город/"))[0];
    assert!(command.contains(" --prefix '/город/' "), "{command}");
    run(command);
    keys.iter().for_each(|key| assert_eq!(node.value(key).unwrap(), b"back"));
}

fn quote_any_prefix(page: &Browser, node: &Node) {
    for prefix in [&b"=it's $(echo a), `echo b` !*"[..], b"--yes", b"-\xff\n'\\", b"z[\0*"] {
        let key = [prefix, b"key"].concat();
        let encoded = percent_encoding::percent_encode(prefix, percent_encoding::NON_ALPHANUMERIC);
        node.put(&key, "back");
        // The first command selects the key, and the second its prefix.
        for at in [0, 1] {
            let deleted = node.delete_prefix(prefix);
            let bystander = node.put("z[a*key", deleted.to_string());
            let command = &commands(page, &encoded.to_string(), deleted)[at];
            run(command);
            assert_eq!(node.value(&key).unwrap(), b"back", "{command}");
            assert_eq!(node.stored("z[a*key")["mod_revision"], bystander.to_string(), "{command}");
        }
    }
}
