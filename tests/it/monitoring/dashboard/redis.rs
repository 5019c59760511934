//! Redis keys and locks in the dashboard.

use super::*;
use crate::support::{Cluster, Protocol, file_at, write};

#[test]
fn redis_keys_and_locks_have_their_own_names() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    file["nodes"]["p1"]["listen"]["redis"] = format!("{address}:6379").into();
    let client = ::redis::Client::open(format!("redis://{address}:6379")).unwrap();
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    let set = |database: u8, key: &[u8], more: &[&str]| {
        wait_until("the key is set", || {
            let mut commands = ::redis::pipe();
            commands.cmd("SELECT").arg(database).cmd("SET").arg(key).arg(more);
            client.get_connection().and_then(|mut it| commands.exec(&mut it)).is_ok()
        });
    };
    set(0, b"lock:a/b c", &["owner-1", "EX", "864000"]);
    set(0, b"_plain%\xff", &["v"]);
    set(3, MARKUP.as_bytes(), &["owner-2", "EX", "864000"]);
    set(12, b"lock:other", &["w"]);
    write(&format!("{}/shop/x", cluster.url(0)), b"y");

    let page = Browser::open(&format!("{}/#locks", cluster.admin_url(0)));
    shows(&page, "#locks", "redis lock:a/b c key with a TTL");
    shows(&page, "#locks", "holder owner-1 9 d 23 h");
    shows(&page, "#locks", &format!("redis-3 {MARKUP} key with a TTL"));
    page.screenshot("redis-locks");
    (0..25).for_each(|at| set(3, format!("cache:{at}").as_bytes(), &["c", "EX", "864000"]));
    shows(&page, "#locks", "more locks are not shown");
    shows(&page, "#locks article", "lock:a/b c");
    visit(&page, "keys");
    shows(&page, "#list tbody", r"redis _plain%\xFF v 1 B redis lock:a/b c owner-1");
    shows(&page, "#list tbody", "v2 /redis/ directory v2 /shop/x y");
    page.screenshot("redis-keys");
    visit(&page, "keys?prefix=lock:");
    shows(&page, "#list", "2 rows on this page");
    shows(&page, "#list tbody", "redis-12 lock:other w");
    click(&page, "#list tbody a");
    shows(&page, "#detail", "redis lock:a/b c owner-1");
    visit(&page, "usage");
    shows(&page, "#usage", "redis 2 keys");
    visit(&page, "clients");
    shows(&page, "#clients tbody", "- 127.");
    // The table has the prefixes of the last seconds only.
    wait_until("the busiest prefix is shown", || {
        set(3, b"cache:0", &["c", "EX", "864000"]);
        text(&page, "#clients tbody").contains(".db3/")
    });
    page.screenshot("clients");
    set(0, b"", &["nameless"]);
    visit(&page, "keys?space=redis");
    shows(&page, "#list tbody", "redis empty name nameless");
    click(&page, "#list tbody a");
    shows(&page, "#detail", "nameless");
    edit_strings(&page, &mut client.get_connection().unwrap());
    keeping_a_ttl_needs_a_version(&cluster.url(0));
    assert_eq!(page.run("return document.querySelectorAll('main img').length"), 0);
    let console = complaints(&page);
    let is_expected =
        |line: &String| line.contains("status of 404") || line.contains("status of 412");
    assert!(console.iter().all(is_expected), "{console:?}");
}

/// The user may use `shop:color` through the Redis API, but not through the v2 API.
#[test]
fn a_limited_user_learns_why_its_redis_keys_are_missing() {
    let (address, directory) = (own_address(), crate::support::directory());
    let users = json!({
        "ann": { "role": "read", "token": Token::of("first") },
        "shop": { "role": "write", "keys": "shop", "token": Token::of("second") },
    });
    let users_file = directory.path().join("users.json");
    std::fs::write(&users_file, users.to_string()).unwrap();
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    file["users"] = json!(users_file);
    file["nodes"]["p1"]["listen"]["redis"] = format!("{address}:6379").into();
    let client = ::redis::Client::open(format!("redis://shop:second@{address}:6379")).unwrap();
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    wait_until("the key is set", || {
        let mut set = ::redis::cmd("SET");
        set.arg("shop:color").arg("green");
        client.get_connection().and_then(|mut it| set.exec(&mut it)).is_ok()
    });
    let url = |login: &str| {
        let origin = cluster.admin_url(0).replace("//", &format!("//{login}@"));
        format!("{origin}/#keys?in=redis&key=shop:color")
    };

    let page = Browser::open(&url("shop:second"));
    shows(&page, "#list", "This page cannot list all of this user's Redis keys.");
    shows(&page, "#detail", r#"The node rejected the request: this user may use "shop""#);
    shows(&page, "#detail", "a Redis client may have access");
    visit(&page, "keys?space=v2");
    shows(&page, "#list", "No keys here.");
    assert!(!text(&page, "#list").contains("Redis"));
    a_new_key_is_in_a_keyspace_that_the_user_can_write(&page);

    page.go(&url("ann:first"));
    shows(&page, "#detail pre", "green");
    shows(&page, "#list tbody", "redis shop:color green");
    assert!(!text(&page, "#list").contains("cannot list"));
    assert_eq!(text(&page, "nav"), "Cluster Keys Locks Usage");
}

fn a_new_key_is_in_a_keyspace_that_the_user_can_write(page: &Browser) {
    keep_notices(page);
    for fragment in ["keys?space=redis", "keys"] {
        visit(page, fragment);
        click(page, "#create");
        assert_eq!(page.run("return [...$('target').options].map(it => it.value)"), json!(["v2"]));
        let key = format!("/shop/{}", fragment.len());
        page.fill("#name", &key);
        commit(page, "#save", &format!("Saved {key}."));
    }
}

fn edit_strings(page: &Browser, redis: &mut ::redis::Connection) {
    let mut run = |line: &str| -> Option<String> {
        ::redis::Cmd::new().arg(Vec::from_iter(line.split(' '))).query(redis).unwrap()
    };
    keep_notices(page);
    visit(page, "keys?space=redis&by=:");
    shows(page, "#list tbody", "redis-3 cache: folder");
    click(page, "#create");
    page.fill("#name", "job:a/%");
    page.fill("#value", "one");
    commit(page, "#save", "Saved job:a/%.");
    assert_eq!(run("GET job:a/%").unwrap(), "one");

    edit(page, "redis", "job:a/%25");
    page.press("my ");
    run("SET job:a/% theirs PX 864000100");
    click(page, "#save");
    shows(page, "#conflict", "theirs");
    let before: u64 = run("PTTL job:a/%").unwrap().parse().unwrap();
    commit(page, "#save", "Saved");
    assert_eq!(run("GET job:a/%").unwrap(), "my one");
    let after: u64 = run("PTTL job:a/%").unwrap().parse().unwrap();
    assert!((before / 2..=before).contains(&after), "{before} ms became {after}");

    shows(page, "#detail pre", "my one");
    click(page, "[name=delete]");
    shows(page, "#question", "Its holder will not know");
    commit(page, "#accept", "Deleted");
    assert_eq!(run("GET job:a/%"), None);
}

fn keeping_a_ttl_needs_a_version(url: &str) {
    for (query, status) in [
        ("x?", 400),
        ("x?prevValue=y", 400),
        ("x?prevIndex=99999&ttl=5", 400),
        ("x?prevIndex=99999&ttl=", 400),
        ("x?prevIndex=99999&keepTtl=false", 400),
        ("x?prevIndex=99999", 412),
        ("none?prevIndex=1", 404),
    ] {
        let url = format!("{url}/v2/keys/shop/{query}&keepTtl=true&value=z");
        assert_eq!(request("PUT", &url, None).unwrap().status, status, "{query}");
    }
}
