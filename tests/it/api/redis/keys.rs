//! Transactions and scripts on a contended key, and the commands that list keys.

use std::collections::BTreeSet;

use super::*;

#[test]
fn transactions_and_scripts_through_all_nodes_lose_no_increment() {
    const ROUNDS: usize = 8;
    let cluster = prepare(3, &[], |_, _| {}).started();
    let script = Script::new("redis.log(redis.LOG_DEBUG, 'a') return redis.call('incr', KEYS[1])");
    let transact = |client: &mut Connection| {
        query::<()>(client, "WATCH n")?;
        let count = query::<Option<usize>>(client, "GET n")?.unwrap_or(0);
        ::redis::pipe().atomic().set("n", count + 1).query::<Option<(String,)>>(client)
    };
    // Returns how many increments had an unknown outcome.
    let count = |worker: usize| {
        let (mut client, mut done, mut unknown) = (connect(&cluster, worker % 3), 0, 0);
        while done < ROUNDS {
            let result = match worker {
                0..4 => transact(&mut client).map(|committed| committed.is_some()),
                _ => script.key("n").invoke::<i64>(&mut client).map(|_| true),
            };
            match result {
                Ok(is_done) => done += usize::from(is_done),
                Err(error) => {
                    unknown += usize::from(error.code() != Some("TRYAGAIN"));
                    client = connect(&cluster, worker % 3);
                }
            }
        }
        unknown
    };
    let unknown: usize = std::thread::scope(|scope| {
        let workers = Vec::from_iter((0..6).map(|worker| scope.spawn(move || count(worker))));
        workers.into_iter().map(|worker| worker.join().unwrap()).sum()
    });
    let total: usize = query(&mut connect(&cluster, 0), "GET n").unwrap();
    assert!((6 * ROUNDS..=6 * ROUNDS + unknown).contains(&total), "{total}, {unknown} unknown");
}

#[test]
fn operators_scan_and_count_one_database() {
    let cluster = prepare(1, &[], |_, _| {}).started();
    let mut client = connect(&cluster, 0);
    let names = BTreeSet::from_iter((0..510).map(|number| format!("a/{number}")));
    let mut pipeline = ::redis::pipe();
    for name in &names {
        pipeline.set(name, 1);
    }
    pipeline.set(".db1", 1).cmd("SELECT").arg(1).set("a/0", 2).exec(&mut client).unwrap();
    assert_eq!(query(&mut client, "SCAN 0"), Ok((0, vec!["a/0".to_owned()])));
    assert_eq!(
        ["DBSIZE", "GET a/0", "GET a/1"].map(|line| ask(&mut client, line)),
        ["1", "2", "nil"]
    );
    assert_eq!(
        ["SELECT 0", "DBSIZE", "GET a/0"].map(|line| ask(&mut client, line)),
        ["OK", "511", "1"]
    );

    let (cursor, mut found): (u64, BTreeSet<String>) =
        query(&mut client, "SCAN 0 MATCH a/*").unwrap();
    let rest = format!("SCAN {cursor} MATCH a/* COUNT 9");
    let (end, rest): (u64, Vec<String>) = query(&mut connect(&cluster, 0), &rest).unwrap();
    found.extend(rest);
    assert!(cursor != 0 && end == 0 && found == names);
    assert_eq!(ask(&mut client, &format!("SCAN {}", cursor + 1)), "ERR");
    let info = ask(&mut client, "INFO all");
    for field in ["used_memory:", "total_commands_processed:", "cmdstat_set:calls=512,"] {
        assert!(info.contains(field), "{info}");
    }
}

#[test]
fn each_holder_gets_a_higher_token_at_every_node() {
    let cluster = prepare(3, &[], |_, _| {}).started();
    let mut clients = [0, 1, 2].map(|node| connect(&cluster, node));
    let mut tokens = Vec::new();
    for (round, end) in ["DELEX l IFEQ me", "PEXPIRE l 1", "DEL l", "PERSIST l"].iter().enumerate()
    {
        // One pipeline releases the lock, takes it with the same value, and asks for the token.
        let mut pipeline = ::redis::pipe();
        pipeline.del("l").ignore().cmd("SET").arg(&["l", "me", "NX", "PX", "3600000"]).ignore();
        pipeline.cmd("GRYADKA.TOKEN").arg("l").arg("me");
        let (token,): (u64,) = pipeline.query(&mut clients[round % 3]).unwrap();
        for client in &mut clients {
            assert_eq!(ask(client, "SET l me IFEQ me PX 3600000"), "OK");
            assert_eq!(ask(client, "GRYADKA.TOKEN l me"), token.to_string());
            assert_eq!(ask(client, "GRYADKA.TOKEN l you"), "nil");
        }
        tokens.push(token);
        assert_eq!(ask(&mut clients[0], end), "1");
    }
    assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?}");
}
