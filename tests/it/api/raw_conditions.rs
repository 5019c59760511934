//! Every write route honours or rejects the conditions and options of a request.

use crate::support::{Answer, Cluster, FORM, Protocol, get, put, request_with};

on_both_protocols! {
    conditions_decide_whether_a_put_takes_place
    entity_tags_follow_the_key
    exactly_one_concurrent_client_takes_a_lock
    unsupported_options_are_rejected_and_change_nothing
    harmless_options_are_ignored
}

/// Sends a request with options, one per line: `?query` or `Header: value`.
fn send(method: &str, url: &str, options: &str, body: &str) -> Answer {
    let query = options.lines().find(|line| line.starts_with('?')).unwrap_or_default();
    let headers: Vec<_> = options.lines().filter_map(|line| line.split_once(": ")).collect();
    let content_type = if body.starts_with('{') { "application/json" } else { FORM };
    let body = Some((content_type, body.as_bytes()));
    request_with(method, &format!("{url}{query}"), &headers, body).unwrap()
}

fn etag(answer: &Answer) -> String {
    answer.header("etag").unwrap_or_else(|| panic!("no ETag: {answer:?}")).to_owned()
}

fn conditions_decide_whether_a_put_takes_place(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    // The status for a missing key, and for the value "old" at modified index #.
    let cases = [
        ("?prevExist=false", 204, 412),
        ("?prevExist=true", 412, 204),
        ("?prevValue=%6Fld", 412, 204),
        ("?prevValue=other", 412, 412),
        ("?prevIndex=#", 412, 204),
        ("?prevIndex=999&prevValue=old", 412, 412),
        ("If-None-Match: *", 204, 412),
        ("If-Match: *", 412, 204),
        ("If-Match: \"#\"", 412, 204),
        ("If-Match: \"#\"\n?prevValue=other", 412, 412),
        ("If-Match: \"#\"\nIf-Unmodified-Since: Thu, 01 Jan 1970 00:00:00 GMT", 412, 204),
        ("If-Match: W/\"#\"", 412, 412),
        ("If-Match: \"0#\"", 412, 412),
        ("If-Match: \"0\"", 412, 412),
        ("If-Match: \"other\"", 412, 412),
    ];
    for (number, (options, when_missing, when_present)) in cases.into_iter().enumerate() {
        let url = format!("{}/k{number}", cluster.url(0));
        let status = send("PUT", &url, &options.replace('#', "1"), "new").status;
        assert_eq!((status, get(&url).status == 200), (when_missing, status == 204), "{options}");
        for api in ["/k", "/v2/keys/k"] {
            let old = put(&url, b"old");
            let options = options.replace('#', old.header("x-etcd-index").unwrap());
            let status = send("PUT", &url.replace("/k", api), &options, "value=new").status;
            let expected = if when_present == 204 && api != "/k" { 200 } else { when_present };
            assert_eq!(status, expected, "{api} {options}");
            assert_eq!(get(&url).text() == "old", status == 412, "{api} {options}");
        }
    }
    let url = format!("{}/binary", cluster.url(0));
    put(&url, b"\xff");
    assert_eq!(send("PUT", &url, "?prevValue=%FE", "v").status, 412);
    assert_eq!(send("PUT", &url, "?prevValue=%FF", "v").status, 204);
}

fn entity_tags_follow_the_key(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let [url, v2, other] = ["k", "v2/keys/k", "other"].map(|it| format!("{}/{it}", cluster.url(0)));
    let first = etag(&put(&url, b"v"));
    put(&other, b"v");
    assert_eq!(first, format!("\"{}\"", get(&v2).json()["node"]["modifiedIndex"]));
    for (options, status) in [
        (String::new(), 200),
        (format!("If-None-Match: \"999\", W/{first}"), 304),
        ("If-None-Match: \"999\"".into(), 200),
        ("If-None-Match: malformed".into(), 200),
        (format!("If-Match: \"999\", {first}"), 200),
        ("If-Match: \"999\"".into(), 412),
    ] {
        for method in ["GET", "HEAD"] {
            let answer = send(method, &url, &options, "");
            assert_eq!((answer.status, &etag(&answer)), (status, &first), "{method} {options}");
        }
    }
    let swap = format!("If-Match: {first}\nIdempotency-Key: swap");
    let second = etag(&send("PUT", &url, &swap, "w"));
    let retry = send("PUT", &url, &swap, "w");
    assert_eq!((retry.status, &etag(&retry)), (204, &second));
    assert_eq!(send("DELETE", &v2, &format!("If-Match: {first}"), "").status, 412);
    assert_eq!(send("DELETE", &v2, &format!("If-Match: {second}"), "").status, 200);
    assert_eq!(get(&url).header("etag"), None);
    let recreated = etag(&put(&url, b"v"));
    let stale = send("PUT", &url, &format!("If-Match: {first}"), "x");
    assert_eq!((stale.status, etag(&stale)), (412, recreated));
}

fn exactly_one_concurrent_client_takes_a_lock(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let url = &format!("{}/lock", cluster.url(0));
    let statuses: [u16; 8] = std::thread::scope(|scope| {
        let take = |client: usize| send("PUT", url, "If-None-Match: *", &client.to_string());
        let clients = std::array::from_fn(|client| scope.spawn(move || take(client)));
        clients.map(|client| client.join().unwrap().status)
    });
    let mut expected = [412; 8];
    expected[get(url).text().parse::<usize>().unwrap()] = 204;
    assert_eq!(statuses, expected);
}

const REJECTED_EVERYWHERE: &[&str] = &[
    "?ttl=soon",
    "?TTL=1",
    "?cas=1",
    "?nx",
    "?dry_run=true",
    "?prevExists=false",
    "?prev_value=x",
    "?matchValue=x",
    "?match_index=x",
    "?valueEquals=x",
    "?atIndex=x",
    "?ifsame=x",
    "?iflocked=x",
    "?prevcontent=x",
    "?prevIndex=",
    "?prevValue=",
    "?prevValue=%zz",
    "?prevExist=maybe",
    "?prevValue=old&prevValue=other",
    "?prevExist=false&prevValue=old",
    "?prevExist=true\nIf-None-Match: *",
    "If-Match: 1",
    "If-Match: ",
    "If-Match: \"1\", \"2\"",
    "If-Match: \"1\"\nIf-Match: *",
    "If-None-Match: \"1\"",
    "If-Unmodified-Since: Thu, 01 Jan 1970 00:00:00 GMT",
    "If: ([\"1\"])",
    "Overwrite: F",
    "Content-Range: bytes 0-2/10",
    "Range: bytes=0-2",
    "Content-Encoding: gzip",
    "Content-Encoding: identity\nContent-Encoding: gzip",
    "X-HTTP-Method-Override: PATCH",
];

const MISSPELLED_CONDITIONS: &str = "prev previous prevExits prevexsit previdx previndx prevval \
    prevalue prevvlaue pervIndex prvValue PREV_FOO prevFoo prevkv if ifmach if-match ifnotset \
    ifabsent if_anything index indexes values match oldValue modifiedIndex ttls ttl_ms leaseId";

const CHANGE: &str = r#"{"name":"write","key":"new","params":{"ver":0,"val":1}}"#;

fn unsupported_options_are_rejected_and_change_nothing(protocol: Protocol) {
    let cluster = Cluster::start_with_chaos(protocol, 1);
    let at = |path: &str| format!("{}{path}", cluster.url(0));
    put(&at("/k"), b"old");
    let state = || ["/v2/keys", "/v2/members", "/configuration"].map(|path| get(&at(path)).body);
    let before = state();
    let conditions =
        &["If-Match: *", "If-None-Match: *", "?prevValue=old", "?ttl=1", "?dir=true"][..];
    let peer = format!("http://{}:8102", cluster.address);
    let mut routes = vec![
        ("PUT", at("/k"), "new", &["?prevIndex=0", "?value=x", "?dir=true"][..]),
        ("PUT", at("/v2/keys/k"), "value=new", &["?dir=true"]),
        ("DELETE", at("/v2/keys/k"), "", &["?prevExist=false", "If-None-Match: *"]),
        ("POST", at("/change"), CHANGE, conditions),
        ("POST", format!("{}/chaos/kill", cluster.admin_url(0)), "{}", conditions),
    ];
    if protocol == Protocol::Raft {
        routes.push(("POST", at("/2"), &peer, conditions));
        routes.push(("DELETE", at("/2"), "", conditions));
        routes.push(("DELETE", at("/2"), "prevValue=old", &[""]));
    }
    for (method, url, body, rejected_here) in routes {
        for options in REJECTED_EVERYWHERE.iter().chain(rejected_here) {
            let answer = send(method, &url, options, body);
            assert_eq!(answer.status, 400, "{method} {url} {options}: {}", answer.text());
        }
    }
    for name in MISSPELLED_CONDITIONS.split_whitespace() {
        assert_eq!(send("PUT", &at("/k"), &format!("?{name}=1"), "new").status, 400, "{name}");
    }
    for field in ["\"key\"", "\"val\""] {
        let body = CHANGE.replace(field, &format!("\"ttl\":1,{field}"));
        let answer = send("POST", &at("/change"), "", &body);
        assert!(answer.status == 400 && answer.text().contains("ttl"), "{answer:?}");
    }
    assert_eq!(state(), before);
}

fn harmless_options_are_ignored(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let url = format!("{}/k", cluster.url(0));
    for options in [
        "?_=123&trace=%zz&&preventCache=1",
        "?preview=1&PREVIEW&previewMode=a&prevent=1&iframe=1&iface=eth0&ifname=eth0&%C3%A9=1",
        "?reindex=1&noindex&pageIndex=2&index_name=a&matchday=7&valueType=text",
        "?consistency=linearizable&quorum=true&dir=false&noValueOnSuccess=true",
        "Content-Encoding: identity\nAccept-Encoding: gzip\nX-Request-Id: 1",
        "If-Modified-Since: Thu, 01 Jan 1970 00:00:00 GMT\nCache-Control: no-cache",
    ] {
        assert_eq!(send("PUT", &url, options, options).status, 204, "{options}");
        assert_eq!(send("GET", &url, options, "").text(), options);
        let change = CHANGE.replace("\"key\"", "\"client\":1,\"key\"");
        let answer = send("POST", &format!("{}/change", cluster.url(0)), options, &change);
        assert_eq!(answer.json()["value"]["val"], 1, "{options}");
    }
}
