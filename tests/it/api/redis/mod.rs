//! The Redis listener of real nodes. `bin/campaign redis-differential` compares the commands
//! themselves with Redis.

mod clients;
mod discovery;
mod keys;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Command;

use ::redis::{
    Client, ClientTlsConfig, Connection, FromRedisValue, RedisResult, Script, TlsCertificates,
};
use serde_json::{Value, json};

use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, TIMEOUT, file_at, freeze, get, move_to_redis, own_address, program,
    wait_for_end, wait_until,
};

const FIRST_PORT: usize = 8051;
const MASTER: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME gryadka";

/// Nodes that listen for Redis clients, not yet started.
pub fn prepare(count: usize, flags: &[&str], edit: impl FnOnce(&mut Value, &str)) -> Cluster {
    prepare_with(count, edit, |command| {
        command.args(flags);
    })
}

/// The same, and `adjust` gets the command of each node in turn.
pub fn prepare_with(
    count: usize,
    edit: impl FnOnce(&mut Value, &str),
    adjust: impl Fn(&mut Command),
) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, count);
    for node in 0..count {
        file["nodes"][format!("p{}", node + 1)]["listen"]["redis"] =
            format!("{address}:{}", FIRST_PORT + node).into();
    }
    edit(&mut file, &address);
    Cluster::with_command(Protocol::Caspaxos, &file, address, || {
        let mut command = Command::new(program("gryadka"));
        adjust(&mut command);
        command
    })
}

pub fn listener(cluster: &Cluster, node: usize) -> String {
    format!("{}:{}", cluster.address, FIRST_PORT + node)
}

pub fn open(client: &Client) -> Connection {
    let mut connection = None;
    wait_until("the node listens", || {
        connection = client.get_connection().ok();
        connection.is_some()
    });
    connection.expect("it is open")
}

pub fn connect(cluster: &Cluster, node: usize) -> Connection {
    open(&Client::open(format!("redis://{}/?protocol=resp3", listener(cluster, node))).unwrap())
}

fn raw(cluster: &Cluster, node: usize) -> TcpStream {
    let stream = TcpStream::connect(listener(cluster, node)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream
}

fn query<T: FromRedisValue>(connection: &mut Connection, line: &str) -> RedisResult<T> {
    let words: Vec<&str> = line.split(' ').collect();
    ::redis::cmd(words[0]).arg(&words[1..]).query(connection)
}

/// The reply as text, or the code of its error.
pub fn ask(connection: &mut Connection, line: &str) -> String {
    match query::<Option<String>>(connection, line) {
        Ok(reply) => reply.unwrap_or("nil".into()),
        Err(error) => error.code().unwrap_or("closed").to_owned(),
    }
}

pub fn operate(cluster: &Cluster, arguments: &str) -> String {
    let mut command = Command::new(program("gryadkactl"));
    let output = command.args(arguments.split(' ')).current_dir(&cluster.dir).output().unwrap();
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn locks_are_registers_that_watches_metrics_and_backups_cover() {
    let cluster = prepare(1, &[], |_, _| {}).started();
    let (mut client, url) = (connect(&cluster, 0), cluster.url(0));
    let watch = ureq::get(format!("{url}/v2/keys/redis?wait=true&recursive=true")).call().unwrap();
    assert_eq!(ask(&mut client, "SET lock:a me NX PX 3600000"), "OK");
    let event: Value = serde_json::from_reader(watch.into_body().into_reader()).unwrap();
    assert_eq!(event["node"]["key"], "/redis/lock:a");
    assert_eq!(ask(&mut client, "SET lock:a you NX PX 3600000"), "nil");
    let release = Script::new("return redis.call('get', KEYS[1]) == ARGV[1] and 1 or 0");
    assert_eq!(release.key("lock:a").arg("me").invoke(&mut client), Ok(1));
    assert_eq!(ask(&mut client, "DEL lock:a other"), "ERR");
    let binary = &b"_\0/../\xff"[..];
    ::redis::cmd("SET").arg(binary).arg(binary).exec(&mut client).unwrap();
    let sets = r#"_count{api="redis",method="set",outcome="done"} 3"#;
    wait_until("the writes are counted", || get(&format!("{url}/metrics")).text().contains(sets));

    operate(&cluster, "backup --cluster cluster.json saved");
    let mut target = prepare(1, &["--await-restore"], |file, at| move_to_redis(file, at, 6381));
    let _acceptor = RedisServer::at(&target.address, 6381, &[]);
    target.launch(0);
    assert_eq!(ask(&mut connect(&target, 0), "SET lock:a early NX"), "TRYAGAIN");
    let saved = cluster.dir.path().join("saved");
    let status = format!("{}/v2/admin/restore", target.url(0));
    wait_until("the restore is awaited", || get(&status).json()["awaited"] == true);
    operate(&target, &format!("restore --cluster cluster.json {}", saved.display()));
    wait_until("the lock is back", || ask(&mut connect(&target, 0), "GET lock:a") == "me");
    let mut client = connect(&target, 0);
    assert!(query::<i64>(&mut client, "PTTL lock:a").unwrap() > 0);
    assert_eq!(::redis::cmd("GET").arg(binary).query(&mut client), Ok(binary.to_vec()));
}

#[test]
fn pipelines_keep_their_order_and_every_command_that_ran_is_answered() {
    let mut cluster = prepare(1, &[], |file, _| file["memory_budget_mib"] = 64.into()).started();
    // The client writes all of it before it reads, and neither direction fits the socket buffers.
    let values: Vec<Vec<u8>> = (0..8).map(|byte| vec![byte; 1 << 20]).collect();
    let mut pipeline = ::redis::pipe();
    for value in &values {
        pipeline.set("large", value).ignore().get("large");
    }
    assert!(pipeline.query::<Vec<Vec<u8>>>(&mut connect(&cluster, 0)).unwrap() == values);

    for rejected in [
        "POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET large page\r\n",
        "GET /x HTTP/1.1\r\nHost: localhost\r\n\r\nSET large page\r\n",
        "*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$999999999\r\n",
    ] {
        let (mut stream, mut reply) = (raw(&cluster, 0), String::new());
        stream.write_all(rejected.as_bytes()).unwrap();
        stream.read_to_string(&mut reply).unwrap();
        assert!(reply.starts_with("-ERR") && reply.lines().count() == 1, "{reply}");
    }
    assert!(query::<Vec<u8>>(&mut connect(&cluster, 0), "GET large").unwrap() == values[7]);

    let mut stream = raw(&cluster, 0);
    stream.write_all("INCR n\r\n".repeat(2000).as_bytes()).unwrap();
    let mut replies = BufReader::new(stream).lines().map_while(Result::ok);
    assert_eq!(replies.next().unwrap(), ":1");
    cluster.node(0).signal("TERM");
    let mut counted = 1;
    for reply in replies.filter(|reply| !reply.starts_with("-TRYAGAIN")) {
        counted += 1;
        assert_eq!(reply, format!(":{counted}"));
    }
    assert!(wait_for_end(cluster.node(0)).success());
    let cluster = cluster.started();
    assert_eq!(ask(&mut connect(&cluster, 0), "GET n"), counted.to_string());
}

#[test]
fn a_pipeline_that_never_waits_lets_other_connections_run() {
    let mut cluster = prepare(1, &["--threads", "1"], |_, _| {}).started();
    let [mut long, mut short] = [0, 0].map(|node| raw(&cluster, node));
    for stream in [&mut long, &mut short] {
        stream.write_all(b"PING\r\n").unwrap();
        stream.read_exact(&mut [0; b"+PONG\r\n".len()]).unwrap();
    }
    // The node finds both requests when it wakes up, the long one first.
    freeze(cluster.node(0));
    let exists = format!("SCRIPT EXISTS {}\r\n", Script::new("return 1").get_hash());
    long.write_all((exists.repeat(500) + "QUIT\r\n").as_bytes()).unwrap();
    short.write_all(b"SCRIPT LOAD 'return 1'\r\n").unwrap();
    cluster.node(0).signal("CONT");
    let mut replies = String::new();
    long.read_to_string(&mut replies).unwrap();
    assert!(replies.ends_with(":1\r\n+OK\r\n"), "the other connection had no turn");
}

#[test]
fn users_log_in_over_tls_and_a_reload_reaches_open_connections() {
    let mut cluster = prepare(1, &[], |file, _| {
        file["tls"] = json!({ "directory": "certs" });
        file["users"] = "users.json".into();
    });
    operate(&cluster, "certs cluster.json");
    operate(&cluster, "certs cluster.json --client eve");
    operate(&cluster, "user eve users.json --role read");
    let token = operate(&cluster, "user shop users.json --role write --keys shop");
    cluster.launch(0);
    let (certs, address) = (cluster.dir.path().join("certs"), listener(&cluster, 0));
    let pem = |name: &str| std::fs::read(certs.join(name)).unwrap();
    let connect = |credentials: &str, client_tls| {
        let url = format!("rediss://{credentials}{address}/?protocol=resp3");
        let url = if credentials.is_empty() { url.replace("resp3", "resp2") } else { url };
        let certificates = TlsCertificates { client_tls, root_cert: Some(pem("ca.pem")) };
        open(&Client::build_with_tls(url, certificates).unwrap())
    };
    let mut shop = connect(&format!("shop:{token}@"), None);
    let mut stranger = connect("", None);
    let certificate = ClientTlsConfig { client_cert: pem("eve.pem"), client_key: pem("eve.key") };
    let mut eve = connect("", Some(certificate));

    wait_until("the node serves", || ask(&mut shop, "SET shop:1 v") == "OK");
    assert_eq!(ask(&mut shop, "GET shopping"), "NOPERM");
    assert_eq!(ask(&mut shop, "WATCH shopping"), "NOPERM");
    assert_eq!(ask(&mut eve, "GET shop:1"), "v");
    assert_eq!(ask(&mut eve, "DEL shop:1"), "NOPERM");
    let delete = Script::new("return redis.call('del', KEYS[1])");
    assert!(delete.key("shop:1").invoke::<i64>(&mut eve).is_err());
    for line in ["GET shop:1", "INFO", MASTER] {
        assert_eq!(ask(&mut stranger, line), "NOAUTH", "{line}");
    }
    assert_eq!(ask(&mut stranger, &format!("AUTH eve {token}")), "WRONGPASS");
    assert_eq!(ask(&mut stranger, &format!("AUTH {token}")), "OK");
    assert_eq!(ask(&mut stranger, "GET shop:1"), "v");
    let large = format!("AUTH {}", "x".repeat(20_000));
    assert_eq!(ask(&mut connect("", None), &large), "ERR");

    operate(&cluster, "user eve users.json --role write --keep-token");
    operate(&cluster, "user shop users.json --role write --keys shop");
    cluster.node(0).signal("HUP");
    wait_until("the old token is revoked", || ask(&mut shop, "GET shop:1") == "NOAUTH");
    assert_eq!(ask(&mut shop, "PING"), "closed");
    wait_until("eve may write", || ask(&mut eve, "DEL shop:1") == "1");
    assert_eq!(["SET a 1", "SET shop:2 1"].map(|line| ask(&mut eve, line)), ["OK", "OK"]);
    let token = operate(&cluster, "user shop users.json --role read --keys shop");
    cluster.node(0).signal("HUP");
    let mut shop = connect(&format!("shop:{token}@"), None);
    assert_eq!(query(&mut shop, "SCAN 0"), Ok((0, vec!["shop:2".to_owned()])));
    assert_eq!([&mut shop, &mut eve].map(|user| ask(user, "DBSIZE")), ["1", "2"]);
}
