//! Who can write through the dashboard's listener.

use super::*;

fn transaction(key: &str) -> String {
    json!({ "success": [{ "request_put": pair(key, "written") }] }).to_string()
}

pub fn a_reader_cannot_write(page: &Browser, node: &Node) {
    visit(page, "keys?in=v3&key=shop/b");
    shows(page, "#detail", "This user may only read.");
    visit(page, "changes");
    shows(page, "#changes tbody", "created shop/b y");
    assert_eq!(count(page, "#changes tbody tr"), 1);
    assert_eq!(count(page, "#create, [name=edit], [name=delete], [name=undo]"), 0);
    assert_eq!(node.send("ann:first", "POST", "18200/v3/kv/txn", &transaction("shop/b")).0, 403);
}

pub fn a_writer_is_limited_and_audited(page: &Browser, node: &Node, audit_log: &Path) {
    let foreign = transaction("shopping/b");
    let send = |user| node.send(user, "POST", "18200/v3/kv/txn", &foreign).0;
    assert_eq!(["", "bob:second"].map(send), [400, 403]);
    page.go(&format!("http://bob:second@{}:18200/", node.host));
    shows(page, "#viewer", "to bob");
    keep_notices(page);
    click(page, "#create");
    page.fill("#name", "shopping/new");
    click(page, "#save");
    shows(page, "#said", "This user may not write this key.");
    page.fill("#name", "shop/new");
    commit(page, "#save", "Saved shop/new.");
    wait_until("the audit log has the write", || {
        let log = std::fs::read_to_string(audit_log).unwrap();
        log.lines().filter_map(|line| line.parse::<Value>().ok()).any(|line| {
            line["user"] == "bob"
                && line["keys"][0]["key"] == "shop/new"
                && line["outcome"] == "done"
        })
    });
}

pub fn other_sites_cannot_write(node: &Node) {
    let (own, body) = (format!("http://{}:18200", node.host), transaction("/guarded"));
    for (header, content_type, status) in [
        (("origin", "http://other.example"), "application/json", 403),
        (("host", "rebound.example"), "application/json", 421),
        (("origin", "null"), "text/plain", 403),
        (("sec-fetch-site", "same-site"), "application/json", 403),
        (("user-agent", "Mozilla/5.0"), "text/plain", 400),
        (("origin", &own), "application/json", 200),
    ] {
        assert_eq!(node.value("/guarded"), None);
        let body = Some((content_type, body.as_bytes()));
        let response = request_with("POST", &format!("{own}/v3/kv/txn"), &[header], body);
        assert_eq!(response.unwrap().status, status, "{header:?}");
    }
}
