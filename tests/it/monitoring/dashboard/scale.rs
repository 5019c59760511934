//! Folders and changes in a large store. The campaign has a million keys and a million later changes.

use super::*;

/// Opens a view, and limits how much it fetches until it shows a text.
fn first_page(page: &Browser, what: &str, fragment: &str, (selector, expected): (&str, &str)) {
    visit(page, "leases");
    page.run("performance.clearResourceTimings()");
    let began = Instant::now();
    visit(page, fragment);
    shows(page, selector, expected);
    if is_campaign() {
        judge(&format!("seconds to show {what}"), began.elapsed().as_secs_f64(), 2.0);
    }
    let largest = page.run(
        "return Math.max(0, ...performance.getEntriesByType('resource')
           .filter(it => it.name.includes('/v3/')).map(it => it.encodedBodySize))",
    );
    assert!((1..64 << 10).contains(&largest.as_u64().unwrap()), "{what}: {largest} bytes");
}

#[test]
fn first_pages_do_not_read_the_whole_store() {
    let directory = crate::support::directory();
    let node = Node::raftkvd(directory.path(), "");
    // Even the smaller number of keys is too large for a search in the index.
    let (keys, shown) = rounds((15_000, "15,000"), (1_000_000, "1,000,000"));
    let folders = rounds(60, 1000);
    node.put("/rare/key", "needle");
    node.put_many(keys, |at| format!("/big/{:04}:{at:07}", at / (keys / folders)));
    node.put_many(rounds(1_500, 1_000_000), |at| format!("/hot/{:03}", at % 500));

    let page = Browser::open(&format!("http://{}:18200/#leases", node.host));
    shows(&page, "#leases", "0 leases");
    let (full_folder, full_page) = (("#list", "50 rows"), ("#changes [rel=next]", "older"));
    let total = format!("/big/ {shown} keys");
    first_page(&page, "the top folder", "keys?by=/", ("#list", &total));
    first_page(&page, "a folder of a million keys", "keys?by=/&prefix=/big/", full_folder);
    first_page(&page, "a folder of 1,000 subfolders", "keys?by=:&prefix=/big/", full_folder);
    first_page(&page, "the changes of all keys", "changes", full_page);
    first_page(
        &page,
        "the changes of a rare prefix",
        "changes?prefix=/rare/",
        ("#changes", "needle"),
    );
    first_page(&page, "the old changes of a million keys", "changes?prefix=/big/", full_page);

    visit(&page, "leases");
    let before = node.put("/big/0000:0000000", "just before");
    // Otherwise the chart's bar could also hold the creation of the keys.
    node.v3("", "kv/compaction", json!({ "revision": before - 1 }));
    node.delete_prefix("/big/");
    node.put("/big/new", "just after");
    let end = ("#changes tbody", "just before");
    first_page(&page, "the deletion of a million keys", "changes", end);
    shows(&page, "#changes tbody tr", "just after");
    shows(&page, "#changes .summary", &format!("{shown} keys deleted"));
    shows(&page, "#changes .continued", "deleted /big/0000:0000000");
    let charted = "return Math.max(0, ...activity.chart?.data[2] ?? [])";
    wait_until("the chart has the deletion", || page.run(charted).as_u64() == Some(keys as u64));
    page.screenshot("mass-deletion");
    activate(&page, "#activity button");
    shows(&page, "#changes tbody tr", "keys deleted");
    click(&page, "#changes [href*=expand]");
    wait_until("more keys are listed", || count(&page, "#changes .badge.deleted") == 1000);
}
