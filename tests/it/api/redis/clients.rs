//! Who uses a CASPaxos node, what they change, and how a slow one gives way.

use super::*;
use crate::support::{request_with, write};

#[test]
fn an_admin_sees_and_ends_all_connections_and_a_user_sees_only_its_own() {
    let logs = crate::support::directory();
    let audit = logs.path().join("audit.log");
    let flags = ["--audit-log", audit.to_str().unwrap()];
    let mut cluster = prepare(1, &flags, |file, _| file["users"] = "users.json".into());
    let tokens = ["root users.json --role admin", "shop users.json --role write"]
        .map(|user| operate(&cluster, &format!("user {user}")));
    cluster.launch(0);
    let [mut root, mut shop] = tokens.each_ref().map(|token| {
        open(&Client::open(format!("redis://:{token}@{}", listener(&cluster, 0))).unwrap())
    });
    wait_until("the node serves", || ask(&mut root, "GET k") == "nil");
    assert_eq!(ask(&mut shop, "AUTH shop secret-mistake"), "WRONGPASS");
    let replies = ["CLIENT SETNAME till", "SET shop:1 secret-value", "DEL shop:1"]
        .map(|it| ask(&mut shop, it));
    assert_eq!(replies, ["OK", "OK", "1"]);
    let (url, bearer) =
        (format!("{}/v2/keys/dir/a", cluster.url(0)), format!("Bearer {}", tokens[1]));
    let form = Some(("application/x-www-form-urlencoded", &b"value=secret-value"[..]));
    request_with("PUT", &url, &[("authorization", &bearer)], form).unwrap();

    let id = ask(&mut shop, "CLIENT ID");
    let (own, all) = (ask(&mut shop, "CLIENT LIST"), ask(&mut root, "CLIENT LIST"));
    assert!(own.starts_with(&format!("id={id} addr=127.")) && own.contains(" name=till "), "{own}");
    assert!(own.ends_with("cmd=del user=shop\n") && own.lines().count() == 1, "{own}");
    assert_eq!(all.lines().count(), 2, "{all}");

    let two_keys = "EVAL redis.call('get',KEYS[1])redis.call('get',KEYS[2]) 2 lock signal";
    assert_eq!(ask(&mut shop, two_keys), "ERR");
    wait_until("the log names the script's client", || {
        cluster.log(0).lines().any(|it| it.contains("a Redis script from") && it.contains("shop"))
    });

    let long = Script::new("local n = 0 for i = 1, 3e6 do n = n + i end return 1");
    wait_until("a command is slow", || {
        let _ = long.key("private").invoke::<i64>(&mut root);
        format!("{:?}", query::<::redis::Value>(&mut root, "SLOWLOG GET -1")).contains("private")
    });
    assert!(
        !format!("{:?}", query::<::redis::Value>(&mut shop, "SLOWLOG GET -1")).contains("private")
    );
    for (line, of_shop, of_root) in [
        ("SLOWLOG RESET", "NOPERM", "OK"),
        ("CLIENT KILL 127.0.0.1:1", "NOPERM", "ERR"),
        ("CLIENT KILL LADDR x", "ERR", "ERR"),
        ("CLIENT KILL USER root", "NOPERM", "0"),
        (&format!("CLIENT KILL ID {id} TYPE normal"), "NOPERM", "1"),
    ] {
        assert_eq!([ask(&mut shop, line), ask(&mut root, line)], [of_shop, of_root], "{line}");
    }
    wait_until("the connection is closed", || ask(&mut shop, "PING") == "closed");
    assert_eq!(ask(&mut root, "SLOWLOG LEN"), "0");

    let read = || std::fs::read_to_string(&audit).unwrap();
    wait_until("the lines are written", || read().contains("client kill"));
    for part in [
        r#""operation":"auth","target":"user shop","keys":[],"revision":null,"loginFailed":true"#,
        r#""operation":"set","keys":[{"action":"write","key":"shop:1"}]"#,
        r#""operation":"del","keys":[{"action":"delete","key":"shop:1"}]"#,
        r#""api":"v2","operation":"PUT","keys":[{"action":"write","key":"/dir/a"}]"#,
    ] {
        wait_until(part, || {
            read().lines().any(|it| it.contains(part) && it.contains(r#""user":"shop""#))
        });
    }
    let log = read();
    assert!(!log.contains("secret-") && !log.contains(&tokens[1]), "{log}");
}

#[test]
fn a_client_that_does_not_read_gives_way_once_it_has_used_up_its_part_of_the_spool() {
    let cluster = prepare(1, &[], |file, _| file["memory_budget_mib"] = 64.into()).started();
    for number in 0..7 {
        write(&format!("{}/big/{number}", cluster.url(0)), &vec![b'x'; 1_000_000]);
    }
    let url = format!("{}/v2/keys/big", cluster.url(0));
    let mut slow = Vec::new();
    wait_until("a slow connection is closed", || {
        let mut stream = TcpStream::connect(cluster.host(0)).unwrap();
        stream.write_all(b"GET /v2/keys/big HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        stream.read_exact(&mut [0; 12]).unwrap();
        slow.push(stream);
        cluster.log(0).contains("because it transfers large messages slowly")
    });
    assert!(slow.len() > 2, "the first response was not spooled");
    wait_until("the other client is served", || crate::support::get(&url).status == 200);
}
