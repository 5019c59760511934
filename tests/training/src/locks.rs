//! Workloads of the Redis API: values, counters and locks.

use std::thread;

use futures::executor::block_on;
use redis::{Connection, RedisResult, Script, cmd};

use crate::Result;
use crate::cluster::{Cluster, NODES};
use crate::load::{VALUE, random_key, report, run_client};

const CLIENTS: usize = 32;
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

type Operation = fn(&mut Connection) -> RedisResult<()>;

pub fn commands(cluster: &Cluster) -> Result {
    let set: Operation = |it| cmd("SET").arg(random_key()).arg(VALUE).exec(it);
    let get: Operation = |it| cmd("GET").arg(random_key()).exec(it);
    let increment: Operation = |it| cmd("INCR").arg(format!("counter-{}", random_key())).exec(it);
    for (name, operation, clients, nodes) in [
        ("SET", set, CLIENTS, 1),
        ("GET", get, CLIENTS, 1),
        ("SET of one client", set, 1, 1),
        ("GET of one client", get, 1, 1),
        ("INCR through all nodes", increment, CLIENTS, NODES),
        ("locks", lock, CLIENTS, NODES),
    ] {
        // The client blocks, so each one needs a thread.
        let mut threads = Vec::new();
        for node in (0..nodes).cycle().take(clients) {
            let connection = redis::Client::open(cluster.redis_url(node))?.get_connection()?;
            let run = move || block_on(run_client(connection, async |it| operation(it)));
            threads.push(thread::spawn(run));
        }
        let tallies = threads.into_iter().map(|it| it.join().expect("a client has panicked"));
        report(name, &Vec::from_iter(tallies))?;
    }
    Ok(())
}

fn lock(connection: &mut Connection) -> RedisResult<()> {
    let (key, token) = (format!("lock-{}", random_key()), rand::random::<u64>());
    cmd("SET").arg(&key).arg(token).arg(&["NX", "PX", "30000"]).exec(connection)?;
    cmd("PEXPIRE").arg(&key).arg(30_000).exec(connection)?;
    Script::new(RELEASE).key(&key).arg(token).invoke(connection)
}
