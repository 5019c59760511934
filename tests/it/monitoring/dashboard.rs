//! The dashboard's views, in a real browser. With `SCREENSHOTS=DIRECTORY`, each view is saved there.

mod access;
mod bytes;
mod changes;
mod editing;
mod figures;
mod guide;
mod locks;
mod logins;
mod redis;
mod revert;
mod scale;
mod sick;
pub mod v2;
mod values;

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use config::Token;
use serde_json::{Value, json};

use crate::support::browser::Browser;
use crate::support::campaign::{is_campaign, judge, rounds};
use crate::support::{
    Process, own_address, program, repeat_until, request, request_with, require, start,
    wait_for_log, wait_until,
};

const MARKUP: &str = "<img src=x onerror=alert(1)>";
const WRITES: &str = " GRYADKA_DASHBOARD_WRITES=true";
// WebDriver's codes for keys.
const TAB: &str = "\u{e004}";
const ENTER: &str = "\u{e007}";
const ESCAPE: &str = "\u{e00c}";
/// The statuses that a slow machine can cause.
const OVERLOAD: [u16; 3] = [429, 503, 504];

/// A single member with clients on port 12379 and its dashboard on port 18200.
struct Node {
    host: String,
    process: Process,
}

impl Node {
    /// `HOST` in the flags stands for its address. [`WRITES`] among them sets that variable.
    fn start(directory: &Path, name: &str, flags: &str) -> Node {
        let host = own_address();
        let mut command = Command::new(program(name));
        command.env("GRYADKA_AUDIT_LOG", format!("{name}.audit"));
        command.envs(WRITES.trim().split_once('=').filter(|_| flags.contains(WRITES)));
        let flags = flags.replace(WRITES, "").replace("HOST", &host);
        command.current_dir(directory).args(flags.split(' '));
        let process = start(command, &directory.join(format!("{name}.log")));
        let ready = format!("http://{host}:12379/readyz");
        wait_until("it serves", || request("GET", &ready, None).is_ok_and(|it| it.status == 200));
        Node { host, process }
    }

    fn raftkvd(directory: &Path, more: &str) -> Node {
        let flags = "--host HOST --port 12379 --cluster http://HOST:12380 --dashboard-port 18200";
        Node::start(directory, "raftkvd", &format!("{flags}{more}"))
    }

    /// Returns the status and the body. `target` is a port and a path. The request is repeated
    /// while the node is overloaded.
    fn send(&self, user: &str, method: &str, target: &str, body: &str) -> (u16, Value) {
        let login = format!("Basic {}", STANDARD.encode(user));
        let headers = [("authorization", login.as_str())];
        let headers = if user.is_empty() { &[][..] } else { &headers[..] };
        let body = Some(("application/x-www-form-urlencoded", body.as_bytes()));
        let url = format!("http://{}:{target}", self.host);
        let mut response = None;
        wait_until(&format!("{target} is served"), || {
            let found = request_with(method, &url, headers, body.filter(|_| method != "GET"));
            response = found.ok().filter(|it| !OVERLOAD.contains(&it.status));
            response.is_some()
        });
        let response = response.unwrap();
        (response.status, serde_json::from_slice(&response.body).unwrap_or_default())
    }

    fn v3(&self, user: &str, method: &str, request: Value) -> Value {
        let (status, body) =
            self.send(user, "POST", &format!("12379/v3/{method}"), &request.to_string());
        assert_eq!(status, 200, "{method}: {body}");
        body
    }

    /// Returns the revision.
    fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> i64 {
        revision(&self.v3("", "kv/put", pair(key, value)))
    }

    /// Puts a key on a new lease.
    fn put_leased(&self, key: &str, lease: i64) {
        self.v3("", "lease/grant", json!({ "ID": lease.to_string(), "TTL": 9000 }));
        let mut put = pair(key, "held");
        put["lease"] = lease.to_string().into();
        self.v3("", "kv/put", put);
    }

    /// Puts keys in transactions of 125.
    fn put_many(&self, count: usize, key: impl Fn(usize) -> String) {
        for first in (0..count).step_by(125) {
            let put = |at| json!({ "request_put": pair(key(at), "v") });
            let puts: Vec<_> = (first..count.min(first + 125)).map(put).collect();
            self.v3("", "kv/txn", json!({ "success": puts }));
        }
    }

    /// Returns the revision.
    fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> i64 {
        let end = STANDARD.encode([prefix.as_ref(), b"\xff"].concat());
        let range = json!({ "key": STANDARD.encode(prefix), "range_end": end });
        revision(&self.v3("", "kv/deleterange", range))
    }

    fn stored(&self, key: impl AsRef<[u8]>) -> Value {
        self.v3("", "kv/range", json!({ "key": STANDARD.encode(key) }))["kvs"][0].clone()
    }

    fn value(&self, key: impl AsRef<[u8]>) -> Option<Vec<u8>> {
        self.stored(key)["value"].as_str().map(|value| STANDARD.decode(value).unwrap())
    }

    fn v2(&self, user: &str, key: &str, form: &str) {
        let (status, body) = self.send(user, "PUT", &format!("12379/v2/keys/{key}"), form);
        assert!([200, 201].contains(&status), "{key}: {body}");
    }

    fn client(&self, program: impl AsRef<Path>, line: &str, log: &Path) -> Process {
        let (mut command, endpoint) =
            (Command::new(require(program.as_ref())), format!("{}:12379", self.host));
        command.env("ETCDCTL_API", "3").env("ETCDCTL_DIAL_TIMEOUT", "60s");
        command.env("ETCDCTL_ENDPOINTS", &endpoint).env("GRYADKA_ENDPOINTS", &endpoint);
        command.args(line.split(' '));
        start(command, log)
    }
}

fn pair(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Value {
    json!({ "key": STANDARD.encode(key), "value": STANDARD.encode(value) })
}

fn revision(response: &Value) -> i64 {
    response["header"]["revision"].as_str().unwrap().parse().unwrap()
}

/// The visible text of an element, with single spaces.
fn text(page: &Browser, selector: &str) -> String {
    let found = page.run(&format!(
        "const found = document.querySelector(`{selector}`);
         return found?.checkVisibility() && found.innerText"
    ));
    found.as_str().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}

fn shows(page: &Browser, selector: &str, expected: &str) {
    let mut last = String::new();
    wait_until(&format!("{selector} shows {expected:?}"), || {
        let before = std::mem::replace(&mut last, text(page, selector));
        if last != before {
            println!("{selector}: {last:.400}");
        }
        last.contains(expected)
    });
}

/// Runs a script and, if it changed the fragment, waits until the page has reacted to that.
/// Returns false if the script does.
fn navigate(page: &Browser, script: &str) -> bool {
    page.run(&format!(
        "const before = location.hash;
         {script};
         return location.hash === before || new Promise(done =>
           addEventListener('hashchange', () => done(true), {{ once: true }}))"
    )) == true
}

/// Finds a visible element and clicks it in one step, so that no refresh can replace or move it
/// in between.
fn click(page: &Browser, selector: &str) {
    let script = format!(
        "const found = document.querySelector(`{selector}`);
         if (!found?.checkVisibility()) return false;
         found.click()"
    );
    wait_until(&format!("{selector} is visible"), || navigate(page, &script));
}

/// The console's lines, without the failed requests that load causes and the page repeats.
fn complaints(page: &Browser) -> Vec<String> {
    let is_transient = |line: &str| {
        line.contains("net::ERR_")
            || OVERLOAD.iter().any(|status| line.contains(&format!("status of {status}")))
    };
    page.console().into_iter().filter(|line| !is_transient(line)).collect()
}

fn visit(page: &Browser, fragment: &str) {
    assert!(navigate(page, &format!("location.hash = '{fragment}'")));
}

/// The first row of a revision in the list of changes.
fn row(revision: i64) -> String {
    format!("#changes [data-id='{revision} 0']")
}

fn count(page: &Browser, selector: &str) -> Value {
    page.run(&format!("return document.querySelectorAll(`{selector}`).length"))
}

fn has_focus(page: &Browser, selector: &str) -> bool {
    page.run(&format!("return document.activeElement.matches(`{selector}`)")) == true
}

fn tab_to(page: &Browser, selector: &str) {
    wait_until(&format!("{selector} is shown"), || !text(page, selector).is_empty());
    repeat_until(&format!("Tab reaches {selector}"), 500, || {
        has_focus(page, selector) || {
            page.press(TAB);
            false
        }
    });
}

/// Uses a link or a button by keyboard alone.
fn activate(page: &Browser, selector: &str) {
    tab_to(page, selector);
    page.press(ENTER);
}

/// Opens the editor on the current version of a key, with the caret at the start of the value.
fn edit(page: &Browser, space: &str, key: &str) {
    visit(page, "keys?prefix=none");
    visit(page, &format!("keys?prefix=none&in={space}&key={key}"));
    click(page, "[name=edit]");
}

/// Clicks on a dialog's button, and waits for the notice of its write.
fn commit(page: &Browser, button: &str, notice: &str) {
    click(page, button);
    notifies(page, notice);
}

/// Keeps notices from fading, which a slow test could miss.
fn keep_notices(page: &Browser) {
    page.run(
        "new MutationObserver(() => clearTimeout(noticeTimer))
           .observe($('notice'), { childList: true })",
    );
}

fn notifies(page: &Browser, notice: &str) {
    shows(page, "#notice", notice);
    page.run("$('notice').replaceChildren()");
}

#[test]
fn an_operator_edits_keys_and_puts_them_back() {
    let directory = crate::support::directory();
    let node = Node::raftkvd(directory.path(), WRITES);
    let page = Browser::open(&format!("http://{}:18200/#keys", node.host));
    keep_notices(&page);
    values::check(&page, &node);
    editing::check(&page, &node);
    bytes::check(&page, &node);
    revert::check(&page, &node);
    changes::check(&page, &node);
    access::other_sites_cannot_write(&node);
    assert_eq!(count(&page, "img"), 0);
    assert_eq!(complaints(&page).iter().find(|line| !line.contains("status of 40")), None);
}

fn thousands(count: usize) -> String {
    format!("{},{:03}", count / 1000, count % 1000)
}

#[test]
fn an_operator_finds_who_holds_a_lock_and_what_fills_the_store() {
    let directory = crate::support::directory();
    let node = Node::raftkvd(directory.path(), "");
    // Scans take more than one page.
    let count = rounds(5_100, 100_000);
    for first in (0..count).step_by(100) {
        let put = |at: usize| match at % 4 {
            0 => pair(format!("/registry/pods/team-{}/web-{at:06}", at % 3), "spec ".repeat(80)),
            _ => pair(format!("/registry/events/e-{at:06}"), "Pulled"),
        };
        let puts: Vec<_> =
            (first..first + 100).map(|at| json!({ "request_put": put(at) })).collect();
        node.v3("", "kv/txn", json!({ "success": puts }));
    }
    let page = Browser::open(&format!("http://{}:18200/#keys", node.host));
    browse(&page, &node, count);
    follow_history(&page, &node);
    find_other_keyspace_and_expiry(&page, &node);
    find_lock_holders(&page, &node, directory.path());
    find_largest_prefixes(&page, count);
    let console = complaints(&page);
    assert!(console.iter().all(|line| line.contains("status of 40")), "{console:?}");

    click(&page, "#to-cluster");
    shows(&page, "#nodes", "raftkvd-1 ● up");
    page.screenshot("cluster");
    visit(&page, "keys?prefix=/registry/pods/");
    shows(&page, "#list", "web-000000");
    drop(node);
    shows(&page, "#list.stale .source", "raftkvd-1 is not responding");
    page.screenshot("stale-keys");
    click(&page, "#to-cluster");
    shows(&page, ".stale #nodes", "raftkvd-1 ✕ not responding");
    shows(&page, "#summary", "cluster state unknown");
    page.screenshot("dead-node");
}

fn browse(page: &Browser, node: &Node, count: usize) {
    node.v2("", "config/color", "value=green");
    node.v2("", "configure", "value=x");
    node.v2("", "other", "value=x");
    shows(
        page,
        "#list tbody",
        "v2 /config/color green 5 B v2 /configure x 1 B v2 /other x 1 B v3 /reg",
    );
    shows(page, "#list", &format!("50 rows on this page; {} v3 keys", thousands(count)));
    shows(page, "#list .source", "Quorum read through raftkvd-1");
    page.screenshot("keys");
    page.fill("#prefix", "/registry/events/");
    click(page, "#search button");
    shows(page, "#list tbody tr:last-child", "e-000066");
    click(page, "#list [rel=next]");
    shows(page, "#list tbody tr", "e-000067");
    visit(page, "keys?prefix=confi");
    shows(page, "#list", "2 rows on this page");

    node.v3("", "kv/put", pair([b"odd/\xff\n", MARKUP.as_bytes()].concat(), b"\0\xfe<b>"));
    page.fill("#prefix", r"odd/\xFF");
    click(page, "#encoded-prefix");
    click(page, "#search button");
    shows(page, "#list tbody", &format!(r"odd/\xFF\x0A{MARKUP} \x00\xFE<b>"));
    click(page, "#list tbody a");
    shows(page, "#detail pre", r"\x00\xFE<b>");
    assert_eq!(page.run("return document.querySelectorAll('main img, pre b').length"), 0);
    page.screenshot("binary");
}

fn follow_history(page: &Browser, node: &Node) {
    let put = |value| node.v3("", "kv/put", pair("/settings/mode", value));
    put("first");
    let second = put("second")["header"]["revision"].take();
    node.v3("", "kv/deleterange", json!({ "key": STANDARD.encode("/settings/mode") }));
    visit(page, "keys?in=v3&key=/settings/mode");
    shows(page, "#detail", "This key does not exist.");
    put("third");
    let at = |offset: i64| second.as_str().unwrap().parse::<i64>().unwrap() + offset;
    let has_row = |row: i64, words: &str| {
        shows(
            page,
            &format!("#detail tbody tr:nth-child({row})"),
            &format!("{} {words}", at(3 - row)),
        );
    };
    let recent = [(1, "created third"), (2, "deleted"), (3, "set second")];
    recent.iter().for_each(|(row, words)| has_row(*row, words));
    has_row(4, "created first");
    shows(page, "#detail", WRITES);
    assert_eq!(count(page, "[name=edit], [name=delete], [name=restore]"), 0);
    assert_eq!(node.send("", "POST", "18200/v3/kv/txn", "{}").0, 404);
    page.screenshot("history");
    node.v3("", "kv/compaction", json!({ "revision": second }));
    visit(page, "keys?in=v3&key=/settings/mode&prefix=/settings");
    shows(page, "#detail", "set second compare Earlier history has been compacted.");
    recent.iter().for_each(|(row, words)| has_row(*row, words));
}

fn find_other_keyspace_and_expiry(page: &Browser, node: &Node) {
    visit(page, "keys?in=v3&key=config/color");
    shows(page, "#detail", "exists in the v2 keyspace: /config/color");
    visit(page, "keys?space=v2&prefix=/settings");
    shows(page, "#list", "exist in the v3 keyspace");
    visit(page, "keys?in=v2&key=settings/mode");
    shows(page, "#detail", "exists in the v3 keyspace: /settings/mode");
    visit(page, "keys?in=v2&key=/config");
    shows(page, "#detail", "This is a directory.");
    click(page, "#detail .warning a");
    shows(page, "#list", "config/ 1 row on this page");

    node.v2("", "session/a", "value=x&ttl=864000");
    node.v3("", "kv/put", pair("session/b", "x"));
    visit(page, "keys?prefix=session/");
    shows(page, "#list tbody", "/session/a x 1 B 9 d 23 h v3 session/b");
    node.v2("", "session/a", "value=x&ttl=1");
    shows(page, "#list", "1 row on this page");
}

fn find_lock_holders(page: &Browser, node: &Node, directory: &Path) {
    let etcdctl = |line: &str, log: &str| node.client("etcdctl", line, &directory.join(log));
    let holder = etcdctl("lock --ttl=600 /locks/deploy", "holder.log");
    let key = |process: &Process| {
        wait_for_log(process, "/locks/deploy/");
        process.log().split_whitespace().find(|it| it.starts_with("/locks/")).unwrap().to_owned()
    };
    let (first, began) = (key(&holder), Instant::now());
    visit(page, "locks");
    shows(page, "#locks", &format!("holder {first}"));
    wait_until("the search is complete", || !text(page, "#locks").contains("Partial"));
    if is_campaign() {
        judge("seconds to search 100,000 keys for locks", began.elapsed().as_secs_f64(), 10.0);
    }
    let next = etcdctl("lock --ttl=600 /locks/deploy", "next.log");
    shows(page, "#locks", "lock, 1 waiting");
    let _last = etcdctl("lock --ttl=600 /locks/deploy", "last.log");
    let _leader = etcdctl("elect scheduler host-a", "leader.log");
    let _job = node.client(
        program("gryadkactl"),
        "elect --ttl 600s report host-b",
        &directory.join("job.log"),
    );
    shows(page, "#locks article", "/locks/deploy/ lock, 2 waiting");
    shows(page, "#locks article:last-of-type", "scheduler/ election or service registration");
    shows(page, "#locks", "oldest (leader) host-a");
    shows(page, "#locks", "holder host-b");
    let _own =
        node.client(program("gryadkactl"), "v3 lock --ttl 600s own", &directory.join("own.log"));
    shows(page, "#locks", "own/ lock, 0 waiting");
    page.screenshot("locks");
    wait_until("both tables count the watchers of the waiters", || {
        page.run(
            "const [all, ofV3] = ['nodes', 'v3'].map(id => {
               const [head, row] = $(id).rows;
               return row.cells[[...head.cells].findIndex(it => it.textContent === 'watchers')];
             }).map(cell => Number(cell.textContent));
             return ofV3 >= 2 && all >= ofV3",
        ) == true
    });
    holder.signal("INT");
    shows(page, "#locks article", &format!("holder {}", key(&next)));

    click(page, "#locks td.lease a");
    shows(page, "#leases", &format!("with 1 key. key {}", key(&next)));
    click(page, "#to-leases");
    shows(page, "#leases", "first keys");
    shows(page, "#leases tbody", "scheduler/");
    page.screenshot("leases");
}

fn find_largest_prefixes(page: &Browser, count: usize) {
    let began = Instant::now();
    click(page, "#to-usage");
    shows(page, "#usage", "Scan again");
    if is_campaign() {
        judge("seconds to add up 100,000 keys", began.elapsed().as_secs_f64(), 10.0);
    }
    let usage = text(page, "#usage");
    assert!(usage.contains(&format!("/registry/ {} ", thousands(count))), "{usage}");
    assert!(usage.find("/registry/pods/") < usage.find("/registry/events/"), "{usage}");
    assert!(!usage.contains("Partial"), "{usage}");
    page.screenshot("usage");
    visit(page, "usage?space=v3&prefix=/registry/events/");
    // Each has a name of 25 bytes and a value of 6.
    shows(page, "#usage h3", rounds("3,825 keys, 119 kB", "75,000 keys, 2.3 MB"));
}
