//! Registers through real proposer and acceptor actors, on a store in memory.

use std::future::poll_fn;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use crate::actors::proposer::shards::shard_of;
use actix::Arbiter;
use caspaxos::{AcceptorId, Configuration, Epoch, MemoryAcceptor, Settings};
use futures::poll;
use identity::{ClusterId, FeatureLevel, Nonce, Raise, RestoreMark, RestoreStep};
use kv::v2::{Since, Watch};
use kv::{Key, MAX_VALUE_BYTES, RequestError};
use net::chaos::Chaos;
use peer::{AcceptorDestination, AcceptorRoute};
use redis_commands::Lifetime::{Keep, Millis, Permanent};
use redis_commands::Write::{Delete, Renew, Set};
use redis_commands::{Action, Reply, Request, Session, State, Swap};
use service::limits::admission::Admitter;
use service::redis::RedisQueues;
use service::{Backend, Service};
use tokio::time::timeout;

use crate::actors::{Acceptor, LinkTo, Proposer, ProposerView};
use crate::operations::{AcceptorAdmin, ProposerKeyspace};

const HOUR_MS: u64 = 3_600_000;
/// The longest TTL that a Redis command can give.
const LONGEST_MS: u64 = i64::MAX as u64;
const DEADLINE: Duration = Duration::from_secs(60);

/// A node with two shards and one acceptor, in a cluster at this feature level.
fn start(level: u8) -> (Service, AcceptorAdmin) {
    let (id, cluster) = (AcceptorId::from("a1"), ClusterId::new(7).unwrap());
    let base = Configuration::uniform(Epoch(1), std::slice::from_ref(&id), 1, 1);
    let upgrade = base.step_to_raise(Raise::FeatureLevel(FeatureLevel::new(level)));
    let mut configuration = base.after(upgrade.unwrap()).unwrap();
    // A step from any later epoch expects that configuration in its register.
    configuration.epoch = Epoch::FOUNDING;
    let store = MemoryAcceptor::of_founder(Nonce(1), cluster, configuration.clone());
    let (acceptor, _) = Acceptor::start_over(&id, Box::new(store), Default::default()).unwrap();
    let name = "p1".parse().unwrap();
    let views = [(); 2]
        .map(|()| ProposerView::new(Some(cluster), configuration.clone(), Default::default()));
    let shards = views.clone().map(|view| {
        let acceptor = acceptor.clone();
        let link_to: LinkTo = Box::new(move |id, _, proposer| {
            let destination = AcceptorDestination {
                context: Default::default(),
                acceptor: id.clone(),
                route: AcceptorRoute::Local(acceptor.clone().recipient()),
                reply_to: proposer.recipient(),
            };
            destination.link(Chaos::default())
        });
        Proposer::start_on(
            Default::default(),
            &Arbiter::current(),
            name,
            view,
            None,
            link_to,
            Settings::default(),
        )
    });
    let admitter = Admitter::new(Default::default());
    let admin =
        AcceptorAdmin::new(name, shards.into(), views[0].clone(), admitter.clone(), [].into());
    let keyspace = ProposerKeyspace::start(admin.clone(), Some("a1".into()));
    (Service::new(Backend::Caspaxos(Arc::new(keyspace)), admitter), admin)
}

fn key_of_shard(shard: usize) -> Key {
    let mut keys = (0..).map(|i| Key::try_from(format!("k{i}").as_str()).unwrap());
    keys.find(|key| shard_of(key, 2) == shard).unwrap()
}

fn done(swap: Result<Swap, RequestError>) -> State {
    let Swap::Done(after) = swap.unwrap() else { panic!("it is a conflict") };
    after
}

fn conflict(swap: Result<Swap, RequestError>) -> State {
    let Swap::Conflict(current) = swap.unwrap() else { panic!("it is done") };
    current
}

async fn raise(admin: &AcceptorAdmin, raise: Raise) {
    admin.reconfigure(admin.configuration().step_to_raise(raise).unwrap()).await.unwrap();
}

#[actix::test]
async fn conditions_decide_and_a_conflict_shows_the_current_state() {
    let ((service, _), key) = (start(3), key_of_shard(0));
    let write =
        async |condition, write| service.registers().swap(key.clone(), condition, write).await;
    let set = |value: &'static str| Set(value.into(), Permanent);
    let absent = service.registers().read(key.clone()).await.unwrap();
    assert_eq!(done(write(None, Delete).await), absent);
    let failing = [(Some(0), set("a")), (Some(0), Delete), (Some(0), Renew(1)), (None, Renew(1))];
    for (condition, change) in failing {
        assert_eq!(conflict(write(condition, change).await), absent);
    }
    let first = done(write(None, set("a")).await);
    for condition in [None, Some(first.index + 1)] {
        for change in [set("b"), Renew(1), Delete] {
            assert_eq!(conflict(write(condition, change).await), first);
        }
    }
    let renewed = done(write(Some(first.index), Renew(HOUR_MS)).await);
    assert_eq!((&renewed.value, renewed.ttl_ms), (&first.value, Some(HOUR_MS)));
    let deleted = done(write(Some(renewed.index), Delete).await);
    let second = done(write(None, Set("b".into(), Keep)).await);
    assert_eq!((&deleted.value, deleted.ttl_ms, second.ttl_ms), (&None, None, None));
    assert!([&first, &renewed, &deleted, &second].is_sorted_by(|a, b| a.index < b.index));

    let large = Set(vec![0; MAX_VALUE_BYTES + 1].into(), Permanent);
    assert!(matches!(write(None, large.clone()).await, Err(RequestError::TooLarge(_))));
    let changed = service.registers().change(key.clone(), 0, move |_, _| Some(large.clone())).await;
    assert!(matches!(changed, Err(RequestError::TooLarge(_))));
    assert_eq!(service.registers().read(key).await, Ok(second));
}

#[actix::test]
async fn a_key_that_is_rewritten_without_pause_expires_in_any_shard() {
    let (service, _) = start(3);
    for key in [key_of_shard(0), key_of_shard(1)] {
        done(service.registers().swap(key.clone(), None, Set("a".into(), Millis(100))).await);
        let rewrite = |state: State, _| state.ttl_ms.and(state.value).map(|it| Set(it, Keep));
        let expiry = async {
            loop {
                let (before, after) =
                    service.registers().change(key.clone(), 1, rewrite).await.unwrap();
                if before.value.is_none() {
                    return;
                }
                assert!(after.index > before.index);
                assert!(after.ttl_ms.is_some() && after.ttl_ms == before.ttl_ms);
            }
        };
        timeout(DEADLINE, expiry).await.expect("it expires");
    }
}

#[actix::test]
async fn watchers_and_backups_see_a_write_that_keeps_the_longest_countdown() {
    let ((service, admin), key) = (start(3), key_of_shard(1));
    let write =
        async |index, write| done(service.registers().swap(key.clone(), index, write).await);
    let created = write(None, Set("a".into(), Millis(LONGEST_MS))).await;
    let watch = Watch::new(key.as_str(), false, Since::Now);
    let subscription = service.watch(watch).await.unwrap().value;
    while service.registers().read(key.clone()).await.unwrap().ttl_ms == created.ttl_ms {}
    let kept = write(Some(created.index), Set("b".into(), Keep)).await;
    assert!(kept.ttl_ms < created.ttl_ms && kept.ttl_ms > Some(LONGEST_MS - HOUR_MS), "{kept:?}");
    let event = poll_fn(|context| {
        subscription.poll_chunk(context, |it| {
            let node = &it.event.node;
            format!("{:?} {}", node.value.as_ref().unwrap(), node.ttl.is_some()).into()
        })
    });
    assert_eq!(timeout(DEADLINE, event).await.unwrap().unwrap(), r#"b"b" true"#);
    let (nodes, _) = admin.nodes(None).await.unwrap();
    let listed = nodes[0].ttl.map(|ttl| ttl.remaining_ms);
    assert!(listed <= kept.ttl_ms && listed > Some(LONGEST_MS - HOUR_MS), "{nodes:?}");
}

#[actix::test]
async fn requests_fail_below_level_3_and_during_a_restore() {
    let ((service, admin), key) = (start(2), key_of_shard(1));
    let assert_fails = async |why: &str| {
        let errors = [
            service.registers().swap(key.clone(), None, Set("a".into(), Keep)).await.err(),
            service.registers().change(key.clone(), 0, |_, _| Some(Delete)).await.err(),
            service.registers().read(key.clone()).await.err(),
            service.registers().probe().await.err(),
        ];
        for error in errors {
            assert!(
                matches!(&error, Some(RequestError::Blocked(it)) if it.contains(why)),
                "{error:?}"
            );
        }
    };
    assert_fails("feature level 3").await;
    raise(&admin, Raise::FeatureLevel(FeatureLevel::new(3))).await;
    let mark = RestoreStep::Start { after: RestoreMark::default(), backup: Some(NonZeroU32::MAX) }
        .target();
    raise(&admin, Raise::Restore(mark)).await;
    assert_fails("a restore is unfinished").await;
    raise(&admin, Raise::Restore(RestoreStep::Finish { run: mark }.target())).await;
    assert_eq!(service.registers().probe().await, Ok(()));
    assert_eq!(service.registers().read(key).await.unwrap().value, None);
}

fn increment() -> Request {
    match Session::new(1, Arc::default()).task(vec!["INCR".into(), "k".into()], true) {
        redis_commands::Task::Action(Action::Run(request)) => request,
        _ => panic!("it is a request"),
    }
}

#[actix::test]
async fn a_redis_client_that_leaves_holds_up_nobody() {
    let queues = RedisQueues::new(start(3).0.registers(), Arc::default());
    let mut first = Box::pin(queues.run(increment()));
    assert!(poll!(&mut first).is_pending());
    drop(first);
    assert_eq!(queues.run(increment()).await, Ok(Reply::Integer(2)));
}

#[actix::test]
async fn a_thread_that_stops_fails_its_waiting_redis_requests_and_frees_the_key() {
    let queues = RedisQueues::new(start(3).0.registers(), Arc::default());
    let [mut first, mut second] = [(); 2].map(|()| Box::pin(queues.run(increment())));
    assert!(poll!(&mut first).is_pending());
    assert!(poll!(&mut second).is_pending());
    // The first request commits in its own future, which ends with its thread.
    drop(first);
    assert_eq!(second.await, Err(RequestError::Stopping));
    assert_eq!(queues.run(increment()).await, Ok(Reply::Integer(2)), "only the first counts");
}
