//! Members that know each other by name, while addresses change and DNS fails.

mod name_server;
mod pods;

use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, thread};

use client::Operator;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::json;

use self::name_server::{NameServer, with_name_server};
use self::pods::{MEMBERS, Pods, STRANGER, Server, address, host};
use crate::support::campaign::{is_campaign, judge, rounds};
use crate::support::hosts::run_on_own_host;
use crate::support::load::Load;
use crate::support::{
    TIMEOUT, deadlines, directory, get, program, require, start, wait_for_log, wait_until, write,
};

/// What becomes of the pods that restart.
#[derive(Clone, Copy, Debug)]
enum Move {
    Stay,
    ToNewAddress,
    SwapWithStranger,
    SwapTwo,
    RotateAll,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Dns {
    Stale,
    Slow,
    Down,
}

const MOVES: [Move; 5] =
    [Move::RotateAll, Move::ToNewAddress, Move::SwapWithStranger, Move::Stay, Move::SwapTwo];
const FAULTS: [Dns; 3] = [Dns::Stale, Dns::Down, Dns::Slow];

macro_rules! campaigns {
    ($($(#[$attribute:meta])* $name:ident: $server:ident, $has_tls:literal;)*) => {$(
        #[test]
        $(#[$attribute])*
        fn $name() {
            with_name_server(|dns| survive_moves(dns, Server::$server, $has_tls));
        }
    )*};
}

campaigns! {
    raft_survives_moves: GryadkaEtcd, false;
    raft_survives_moves_with_tls: GryadkaEtcd, true;
    caspaxos_survives_moves: Caspaxos, false;
    caspaxos_survives_moves_with_tls: Caspaxos, true;
    #[ignore = "it measures etcd for comparison"]
    etcd_under_the_same_moves: Etcd, false;
    #[ignore = "it measures etcd for comparison"]
    etcd_under_the_same_moves_with_tls: Etcd, true;
}

fn start_all(dns: &NameServer, server: Server, has_tls: bool) -> Pods {
    deadlines::lengthen();
    let mut pods = Pods::new(server, has_tls);
    pods.publish(dns);
    (0..=STRANGER).for_each(|pod| pods.launch(pod));
    wait_until_whole(&pods);
    pods
}

/// A member counts only the peers that it reaches. etcd has no such metric.
fn wait_until_whole(pods: &Pods) {
    for url in MEMBERS.map(|pod| pods.url(pod)).iter().filter(|_| pods.server != Server::Etcd) {
        wait_until(&format!("{url} reaches all members"), || {
            let mut text = Vec::new();
            let take = |bytes: &[u8]| text.write_all(bytes);
            let read = async { Operator::new(url).download("/metrics", TIMEOUT, take).await };
            actix::System::new().block_on(read).is_ok()
                && String::from_utf8_lossy(&text).contains("\ngryadka_fault_tolerance 1\n")
        });
    }
}

fn survive_moves(dns: &NameServer, server: Server, has_tls: bool) {
    let mut pods = start_all(dns, server, has_tls);
    let load = Load::at_urls(pods.protocol(), &MEMBERS.map(|pod| pods.url(pod)));
    let (mut random, mut returns, mut outages) = (SmallRng::seed_from_u64(78), Vec::new(), 0);
    // etcd's failures are counted, and ours fail the test.
    let patience = if server == Server::Etcd { Duration::from_secs(20) } else { TIMEOUT };
    let mut expect_service = |pods: &Pods, serving: &[usize], when: String| {
        let serves = load.are_answered(serving, patience);
        let logs = || MEMBERS.map(|pod| pods.process(pod).log_tail()).join("\n");
        assert!(
            serves || server == Server::Etcd,
            "{when}: not all of {serving:?} serve\n{}",
            logs()
        );
        outages += usize::from(!serves);
    };
    for round in 0..rounds(4, 100) {
        let (how, fault) = match is_campaign() {
            true => (*MOVES.choose(&mut random).unwrap(), *FAULTS.choose(&mut random).unwrap()),
            false => (MOVES[round], [Dns::Stale, Dns::Down, Dns::Stale, Dns::Slow][round]),
        };
        let moved = stop_and_move(&mut pods, how, &mut random);
        match fault {
            Dns::Stale => {}
            Dns::Down => dns.zone().is_down = true,
            Dns::Slow => {
                pods.publish(dns);
                dns.zone().delay = Duration::from_millis(random.random_range(300..1500));
            }
        }
        moved.iter().for_each(|pod| pods.launch(*pod));
        let mut serving = MEMBERS.to_vec();
        serving.retain(|pod| fault == Dns::Slow || !moved.contains(pod));
        if serving.len() >= 2 {
            expect_service(
                &pods,
                &serving,
                format!("round {round}, {how:?} of {moved:?}, {fault:?}"),
            );
        }
        thread::sleep(Duration::from_millis(random.random_range(500..rounds(1000, 4000))));
        pods.publish(dns);
        let fixed = Instant::now();
        expect_service(&pods, &MEMBERS, format!("after round {round}, {how:?} of {moved:?}"));
        returns.push(fixed.elapsed());
        wait_until_whole(&pods);
    }
    load.check_history();
    returns.sort();
    let name = format!("{server:?}{}", if has_tls { " with TLS" } else { "" });
    let (median, longest) = (returns[returns.len() / 2], returns[returns.len() - 1]);
    println!("\nfigure\t{name}: median time until all serve after DNS is right\t{median:.1?}\t-\t");
    if server == Server::Etcd {
        println!("figure\t{name}: the longest such time\t{longest:.1?}\t-\t");
        println!("figure\t{name}: outages of more than {patience:?}\t{outages}\t-\t");
    } else {
        judge(&format!("{name}: the longest such time"), longest, Duration::from_secs(5));
    }
}

/// Kills some pods, gives them their next addresses, and returns them.
fn stop_and_move(pods: &mut Pods, how: Move, random: &mut SmallRng) -> Vec<usize> {
    let mut order = MEMBERS;
    order.shuffle(random);
    let moved = match how {
        Move::Stay | Move::ToNewAddress => vec![order[0]],
        // Only its IDs tell the stranger from member 0.
        Move::SwapWithStranger => vec![rounds(0, order[0]), STRANGER],
        Move::SwapTwo => order[..2].to_vec(),
        Move::RotateAll => order.to_vec(),
    };
    moved.iter().for_each(|pod| pods.kill(*pod));
    moved.windows(2).for_each(|pair| pods.places.swap(pair[0], pair[1]));
    if let Move::ToNewAddress = how {
        pods.places[moved[0]] = pods.places.iter().max().unwrap() + 1;
    }
    moved
}

#[test]
fn status_and_the_log_say_what_is_wrong_with_a_name() {
    with_name_server(|dns| {
        let mut pods = start_all(dns, Server::Caspaxos, false);
        let expect = |pods: &Pods, shown: &str, logged: &str| {
            let mut status = Command::new(program("gryadkactl"));
            status.args(["status", "--endpoints", &pods.url(1)]);
            wait_until(shown, || {
                String::from_utf8_lossy(&status.output().unwrap().stdout).contains(shown)
            });
            wait_for_log(pods.process(1), logged);
        };
        pods.kill(2);
        dns.zone().records.remove(&host(2));
        expect(&pods, "the name pod2 does not resolve", "cannot resolve pod2");
        wait_until("the metrics have it", || {
            let metrics = get(&format!("{}/metrics", pods.url(1)));
            let has = |line| metrics.text().contains(line);
            has("\ngryadka_address_problems 1\n") && has("problem=\"the name pod2 does not resolve")
        });
        dns.zone().records.insert(host(2), vec![address(1)]);
        // The address that worked last now belongs to the stranger.
        pods.kill(STRANGER);
        pods.places.swap(2, STRANGER);
        pods.launch(STRANGER);
        let who = "wants acceptor a2, but node p0 runs a0";
        expect(
            &pods,
            &format!("pod2 leads to the wrong server at 127.0.1.1:2380: node p1 {who}"),
            who,
        );

        // Of the name's addresses, only the last is right.
        pods.launch(2);
        dns.zone().records.insert(host(2), [1, 3, 9, 4].map(address).into());
        wait_until_whole(&pods);
    });
}

#[test]
fn lookups_do_not_pile_up_while_the_name_server_is_silent() {
    with_name_server(|dns| {
        let mut pods = Pods::new(Server::Caspaxos, false);
        dns.zone().is_down = true;
        pods.launch(0);
        let why = "cannot resolve pod1: the name server has not responded";
        wait_for_log(pods.process(0), why);
        thread::sleep(Duration::from_secs(3));
        let threads =
            fs::read_dir(format!("/proc/{}/task", pods.process(0).id().unwrap())).unwrap();
        let names = threads.filter_map(|it| fs::read_to_string(it.ok()?.path().join("comm")).ok());
        let lookups = names.filter(|name| name == "resolver\n").count();
        assert!(lookups <= 10, "{lookups} lookups of two names");
    });
}

#[test]
fn an_acceptor_follows_its_redis_and_reconnects_without_dns() {
    with_name_server(|dns| {
        let dir = directory();
        let start_redis = |place: u8| {
            let mut command = load::cluster::ends_with_stdin(require("redis-server"));
            let flags = "--appendonly yes --appendfsync always --protected-mode no --bind";
            command.args(flags.split(' ')).arg(address(place).to_string()).current_dir(&dir);
            start(command, &dir.path().join("redis.log"))
        };
        let storage = json!({ "host": "redis.test", "port": 6379 });
        let file = json!({
            "cluster": "c", "node": "p", "data_dir": "data", "listen": { "client": "127.0.0.1:2379" },
            "actors": {
                "proposer": {
                    "id": "p", "acceptors": [{ "id": "a", "storage": storage }],
                    "quorum": { "read": 1, "write": 1 },
                },
            },
        });
        fs::write(dir.path().join("p.json"), file.to_string()).unwrap();
        dns.zone().records.insert("redis.test".into(), [1, 2].map(address).into());
        let mut redis = start_redis(2);
        let mut node = Command::new(program("gryadka"));
        node.args(["p.json", "--exit-with-stdin"]).current_dir(&dir);
        let node = start(node, &dir.path().join("p.log"));
        wait_for_log(&node, "127.0.0.1:2379");
        let url = "http://127.0.0.1:2379/key";
        write(url, b"first");

        dns.zone().is_down = true;
        redis.kill();
        redis = start_redis(1);
        write(url, b"second");

        redis.kill();
        let _redis = start_redis(3);
        dns.zone().records.insert("redis.test".into(), vec![address(3)]);
        dns.zone().is_down = false;
        wait_until("it reads", || get(url).text() == "second");
    });
}

#[test]
fn status_does_not_report_the_name_of_a_removed_acceptor() {
    run_on_own_host(include_str!(
        "scripts/status_does_not_report_the_name_of_a_removed_acceptor.sh"
    ));
}
