//! Any key with a lease or a TTL may be a lock, and no other key is treated as one.

use super::*;

/// Whether the editor and the question before a deletion warn of a lock.
fn warnings(page: &Browser, space: &str, key: &str) -> [bool; 2] {
    edit(page, space, key);
    shows(page, "#editor", "Edit key");
    let before_edit = text(page, "#editor").contains("may be a lock");
    click(page, "#cancel");
    click(page, "[name=delete]");
    shows(page, "#question", "Delete this key?");
    let before_deletion = text(page, "#question").contains("may be a lock");
    click(page, "#decline");
    [before_edit, before_deletion]
}

#[test]
fn every_key_that_expires_may_be_a_lock() {
    let directory = crate::support::directory();
    let node = Node::raftkvd(directory.path(), WRITES);
    node.put_leased("leader", 1);
    node.put("leader-notes", "x");
    node.put("plain/1", "x");
    node.v2("", "job", "value=host-a&ttl=864000");
    node.v2("", "color", "value=green");
    node.v2("", "folder", "dir=true&ttl=864000");

    let page = Browser::open(&format!("http://{}:18200/#locks", node.host));
    shows(&page, "#locks", "v3 leader key with a lease");
    shows(&page, "#locks", "v2 /job key with a TTL");
    assert_eq!(count(&page, "#locks tbody tr"), 2);
    node.put_leased("leader-notes", 2);
    shows(&page, "#locks", "v3 leader-notes key with a lease");
    node.put("leader-notes", "x");
    wait_until("the key is no longer listed", || count(&page, "#locks tbody tr") == 2);
    (10..35).for_each(|lease| node.put_leased(&format!("event-{lease}"), lease));
    node.put_leased("queue/ff", 0xff);
    shows(&page, "#locks", "more locks are not shown");
    shows(&page, "#locks", "queue/ election or service registration");

    for (space, key, expires) in [
        ("v3", "leader", true),
        ("v3", "queue/ff", true),
        ("v2", "/job", true),
        ("v3", "plain/1", false),
        ("v2", "/color", false),
    ] {
        assert_eq!(warnings(&page, space, key), [expires; 2], "{key}");
    }
}

#[test]
fn a_lock_in_both_keyspaces_is_listed_once_with_its_token_and_its_waiters() {
    let directory = crate::support::directory();
    let node = Node::raftkvd(directory.path(), "");
    node.v2("", "color", "value=green");
    let contend = |name: &str| {
        let line = format!("elect --ttl 600s report {name}");
        node.client(program("gryadkactl"), &line, &directory.path().join(name))
    };
    let _holder = contend("host-a");
    let page = Browser::open(&format!("http://{}:18200/#locks", node.host));
    shows(&page, "#locks", "v2 /report gryadkactl lock or election, 0 waiting");
    let _waiter = contend("host-b");
    shows(&page, "#locks", "v2 /report gryadkactl lock or election, 1 waiting");
    let (_, lock) = node.send("", "GET", "12379/v2/keys/report", "");
    shows(&page, "#locks", &format!("holder host-a {} ", lock["node"]["createdIndex"]));
    shows(&page, "#locks", "waiter 1 host-b");
    assert_eq!(count(&page, "#locks article"), 1);
}
