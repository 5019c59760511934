//! The Changes tab, comparisons, and putting keys back.

use super::*;

pub fn check(page: &Browser, node: &Node) {
    restore_a_deleted_key_by_keyboard(page, node);
    compare_and_restore_versions(page, node);
    restore_large_and_binary_values(page, node);
    leave_leased_keys_alone(page, node);
    page_through_all_changes(page, node);
    end_at_a_compaction(page, node);
}

fn restore_a_deleted_key_by_keyboard(page: &Browser, node: &Node) {
    let key = format!("/shop/{MARKUP}");
    let created = node.put(&key, "precious");
    let deleted = node.delete_prefix(&key);
    visit(page, "changes?prefix=/shop/");
    shows(page, "#changes tbody tr:first-child", &format!("{deleted} deleted {key}"));
    shows(page, "#changes tbody tr:last-child", &format!("{created} created {key} precious"));
    assert_eq!(count(page, "#changes time"), 2);
    shows(page, "#activity", "Most deletions: 1 at");

    let restore = row(deleted) + " [name=undo]";
    tab_to(page, &restore);
    let other = node.put("/shop/other", "x");
    shows(page, "#changes tbody tr", "/shop/other");
    assert!(has_focus(page, &restore), "a new row leaves the focus where it is");
    page.screenshot("changes");
    page.press(ENTER);
    shows(page, "#question ins", "precious");
    node.put(&key, "recreated");
    activate(page, "#accept");
    shows(page, "#question del", "recreated");
    shows(page, "#question", "A later write is kept");
    assert_eq!(text(page, "#question footer"), "Close");
    click(page, "#decline");
    assert_eq!(node.value(&key).unwrap(), b"recreated");
    node.delete_prefix(&key);
    activate(page, &restore);
    activate(page, "#accept");
    notifies(page, "Restored");
    assert_eq!(node.value(&key).unwrap(), b"precious");

    click(page, &(row(other) + " [name=undo]"));
    shows(page, "#question", "so it will be deleted");
    commit(page, "#accept", "Deleted /shop/other.");
    assert_eq!(node.value("/shop/other"), None);
}

fn compare_and_restore_versions(page: &Browser, node: &Node) {
    let version = |price| format!(r#"{{"name":"tea","price":{price}}}"#);
    let [first, _, third, _] = [1, 2, 3, 4].map(|price| node.put("/tea", version(price)));
    visit(page, "keys?prefix=none&in=v3&key=/tea");
    activate(page, &format!("#detail [data-id='{third}'] .revision a"));
    shows(page, "#detail", &format!("At revision {third}."));
    activate(page, &format!("#detail [data-id='{first}'] .compare"));
    shows(page, "#detail del", r#""price": 1"#);
    shows(page, "#detail ins", r#""price": 3"#);
    assert_eq!(count(page, "#detail :is(ins, del)"), 2);
    page.screenshot("comparison");
    activate(page, &format!("#detail [data-id='{first}'] [name=restore]"));
    commit(page, "#accept", "Restored /tea.");
    assert_eq!(node.value("/tea").unwrap(), version(1).as_bytes());
}

fn restore_large_and_binary_values(page: &Browser, node: &Node) {
    visit(page, "changes?prefix=/blob");
    for value in [vec![b'x'; 1 << 20], Vec::from_iter(0..=255)] {
        node.put(b"/blob\xff", &value);
        let spoiled = row(node.put(b"/blob\xff", [&value[..], b"spoiled"].concat()));
        click(page, &format!("{spoiled} [name=compare]"));
        shows(page, "#question", "What changed");
        assert_ne!(count(page, "#question ins"), 0);
        click(page, "#decline");
        click(page, &format!("{spoiled} [name=undo]"));
        commit(page, "#accept", "Restored");
        assert!(node.value(b"/blob\xff") == Some(value));
    }
}

fn leave_leased_keys_alone(page: &Browser, node: &Node) {
    node.put_leased("/leased/then", 1);
    let revisions = [node.delete_prefix("/leased/then"), node.put("/leased/now", "free")];
    node.put_leased("/leased/now", 2);
    visit(page, "changes?prefix=/leased/");
    for revision in revisions {
        click(page, &(row(revision) + " [name=undo]"));
        shows(page, "#question", "has or had a lease, so it is left alone");
        assert_eq!(text(page, "#question footer"), "Close");
        click(page, "#decline");
    }
}

/// The values are so large that the node cuts windows short.
fn page_through_all_changes(page: &Browser, node: &Node) {
    let put = |at: usize| node.put(format!("/log/{at}"), "x".repeat(at % 4 * 8000)).to_string();
    let mut revisions = Vec::from_iter((0..60).map(put));
    revisions.reverse();
    let listed =
        "return [...document.querySelectorAll('#changes td.revision')].map(it => it.innerText)";
    visit(page, "changes?prefix=/log/");
    wait_until("the first page is complete", || page.run(listed) == json!(revisions[..50]));
    click(page, "#changes [rel=next]");
    shows(page, "#changes", "There are no earlier changes.");
    assert_eq!(page.run(listed), json!(revisions[50..]));
}

fn end_at_a_compaction(page: &Browser, node: &Node) {
    let [lost, kept] = ["lost", "kept"].map(|value| node.put("/old", value));
    let compacted = node.put("/unrelated", "x");
    node.delete_prefix("/old");
    visit(page, "changes?prefix=/old");
    shows(page, &row(lost), "lost");
    node.v3("", "kv/compaction", json!({ "revision": compacted }));
    shows(page, "#changes", "Earlier history has been compacted.");
    assert_eq!(count(page, "#changes tbody tr"), 1);
    visit(page, &format!("keys?prefix=none&in=v3&key=/old&revision={lost}"));
    shows(page, "#detail", &format!("Revision {lost} has been compacted."));
    click(page, &format!("#detail [data-id='{kept}'] [name=restore]"));
    commit(page, "#accept", "Restored /old.");
    assert_eq!(node.value("/old").unwrap(), b"kept");
}
