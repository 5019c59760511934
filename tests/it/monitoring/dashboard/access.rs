//! Who can read and write through the dashboard's listener.

use super::*;

const DENIED: &str = "etcdserver: permission denied";

fn transaction(key: &str) -> String {
    json!({ "success": [{ "request_put": pair(key, "written") }] }).to_string()
}

fn a_reader_cannot_write(page: &Browser, node: &Node) {
    visit(page, "keys?in=v3&key=shop/b");
    click(page, "[name=delete]");
    click(page, "#accept");
    shows(page, "#question", &format!("Nothing was written: {DENIED}"));
    click(page, "#decline");
    visit(page, "changes");
    shows(page, "#changes tbody", "created shop/b y");
    assert_eq!(count(page, "#changes tbody tr"), 1);
    assert_eq!(node.send("ann:first", "POST", "18200/v3/kv/txn", &transaction("shop/b")).0, 403);
}

fn a_writer_is_limited_and_audited(page: &Browser, node: &Node, audit_log: &Path) {
    let foreign = transaction("shopping/b");
    let send = |user| node.send(user, "POST", "18200/v3/kv/txn", &foreign).0;
    assert_eq!(["", "bob:second"].map(send), [400, 403]);
    page.go(&format!("http://bob:second@{}:18200/", node.host));
    shows(page, "#viewer", "to bob");
    keep_notices(page);
    click(page, "#create");
    page.fill("#name", "shopping/new");
    click(page, "#save");
    shows(page, "#said", &format!("Nothing was written: {DENIED}"));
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

#[test]
fn users_see_only_their_own_keys() {
    let directory = crate::support::directory();
    let users = json!({
        "root": { "role": "admin", "token": Token::of("secret") },
        "ann": { "role": "read", "keys": "shop", "token": Token::of("first") },
        "bob": { "role": "write", "keys": "shop", "token": Token::of("second") },
    });
    std::fs::write(directory.path().join("users.json"), users.to_string()).unwrap();
    let listed = Node::raftkvd(directory.path(), &format!(" --users users.json{WRITES}"));
    let flags = "--listen-client-urls=http://HOST:12379 --advertise-client-urls=http://HOST:12379 \
                 --listen-peer-urls=http://HOST:12380 --initial-advertise-peer-urls=http://HOST:12380 \
                 --listen-dashboard-urls=http://HOST:18200 --bcrypt-cost=4 --enable-v2";
    let etcd = Node::start(directory.path(), "gryadka-etcd", &format!("{flags}{WRITES}"));
    let (key, range_end) = (STANDARD.encode("shop/"), STANDARD.encode("shop0"));
    let permission = json!({ "name": "shop", "perm": { "key": key, "range_end": range_end } });
    let writing = json!({ "permType": "READWRITE", "key": key, "range_end": range_end });
    for (method, request) in [
        ("user/add", json!({ "name": "root", "password": "secret" })),
        ("user/add", json!({ "name": "ann", "password": "first" })),
        ("role/add", json!({ "name": "shop" })),
        ("role/grant", permission),
        ("user/grant", json!({ "user": "root", "role": "root" })),
        ("user/grant", json!({ "user": "ann", "role": "shop" })),
        ("user/add", json!({ "name": "bob", "password": "second" })),
        ("role/add", json!({ "name": "clerk" })),
        ("role/grant", json!({ "name": "clerk", "perm": writing })),
        ("user/grant", json!({ "user": "bob", "role": "clerk" })),
        ("enable", json!({})),
    ] {
        etcd.v3("", &format!("auth/{method}"), request);
    }
    let page = Browser::open("about:blank");
    for (node, expected) in
        [(&listed, "v2 /shop/a x 1 B v3 shop/b y 1 B"), (&etcd, "v3 shop/b y 1 B")]
    {
        for name in ["shop", "shopping"] {
            node.v2("root:secret", &format!("{name}/a"), "value=x");
            node.v3("root:secret", "kv/put", pair(format!("{name}/b"), "y"));
        }
        let foreign = json!({ "key": STANDARD.encode("shopping/b") }).to_string();
        for (method, target, statuses) in [
            ("GET", "18200/", [200, 200, 200]),
            ("GET", "18200/viewer", [401, 200, 200]),
            ("GET", "18200/clients", [401, 403, 200]),
            ("GET", "18200/nodes", [401, 403, 200]),
            ("GET", "18200/v2/keys/shopping/a", [401, 403, 200]),
            ("POST", "18200/v3/kv/range", [400, 403, 200]),
            ("POST", "18200/v3/kv/rangestream", [400, 403, 200]),
            ("POST", "18200/v3/dashboard/changes", [400, 403, 200]),
            ("POST", "18200/v3/kv/deleterange", [401, 403, 404]),
        ] {
            let send = |user| node.send(user, method, target, &foreign).0;
            let found = ["", "ann:first", "root:secret"].map(send);
            assert_eq!(found, statuses, "{target}\n{}", node.process.log());
        }
        assert_eq!(node.send("", "GET", "18200/v2/admin/status", "").0, 401);
        page.go(&format!("http://ann:first@{}:18200/", node.host));
        shows(&page, "#viewer", "to ann");
        wait_until(expected, || text(&page, "#list tbody") == expected);
        assert_eq!(text(&page, "nav"), "Keys Changes Locks Leases Usage");
        click(&page, "#to-usage");
        shows(&page, "#usage", "v3 1 key, 7 B");
        assert_eq!(complaints(&page), [""; 0], "listings ask only for what is readable");
        a_reader_cannot_write(&page, node);
        visit(&page, "keys?in=v3&key=shopping/b");
        shows(&page, "#detail", &format!("The node rejected the request: {DENIED}"));
        page.screenshot("limited-user");
        let console = complaints(&page);
        assert!(console.iter().all(|line| line.contains("status of 403")), "{console:?}");
    }

    let mut leased = pair("shopping/c", "z");
    leased["lease"] = etcd.v3("root:secret", "lease/grant", json!({ "TTL": 9000 }))["ID"].take();
    etcd.v3("root:secret", "kv/put", leased);
    click(&page, "#to-leases");
    shows(&page, "#leases", &format!("The node rejected the listing: {DENIED}"));

    for (node, log) in [(&listed, "raftkvd.audit"), (&etcd, "gryadka-etcd.audit")] {
        a_writer_is_limited_and_audited(&page, node, &directory.path().join(log));
        page.go(&format!("http://root:secret@{}:18200/#keys", node.host));
        shows(&page, "#viewer", "to root");
        shows(&page, "#list tbody", "v2 /shopping/a");
        shows(&page, "#list tbody", "v3 shopping/b");
        assert_eq!(text(&page, "nav"), "Cluster Keys Changes Locks Leases Usage Clients");
        logins::switch_users(&page, node);
    }
    logins::end_a_login(&page, &etcd, || {
        etcd.v3("root:secret", "auth/user/changepw", json!({ "name": "bob", "password": "new" }));
    });
    logins::end_a_login(&page, &listed, || {
        let users = json!({ "root": users["root"] }).to_string();
        std::fs::write(directory.path().join("users.json"), users).unwrap();
        listed.process.signal("HUP");
    });
    logins::take_any_name_and_password(&page, &etcd);
}
