//! The benchmark goals: the baseline that each result is divided by, and the required ratio.
//!
//! A goal checks a claim in the manual, independently of the machine's speed. The report shows
//! whether each is met. For example, the first row of `GOALS` requires that, in three workloads,
//! both of gryadka's protocols serve at least twice the rate of etcd's v2 API.
//!
//! A *subject* is a system under test, such as gryadka with `Raft`, a real etcd, or `Limits`, a
//! no-op HTTP server. A *server* is a subject with a number of connection threads. The *earlier
//! build* is the gryadka build that `--before` names, which is measured to detect regressions.

use self::Baseline::*;
use self::Bound::{AtLeast, AtMost, Shown};
use super::results::Metric::{self, *};
use super::server::Server;
use super::server::Subject::{
    self, Caspaxos, CaspaxosOnRedis, EtcdV2, EtcdV3, Limits, Raft, Redis,
};

/// What a result is divided by. Whatever a variant does not name is the same as in the result.
#[derive(Clone, Copy)]
pub enum Baseline {
    /// The result of another subject, or of the same one with its default threads.
    On(Subject),
    /// The result with one connection thread.
    OneThread,
    /// The result of the earlier build.
    Earlier,
    /// The result in another workload.
    In(&'static str),
    /// The result in the first workload of the group.
    First,
    /// Another metric.
    Own(Metric),
    /// The CPU time of all threads of another subject.
    CpuOf(Subject),
    /// A constant that was measured elsewhere.
    Number(f64),
    /// No baseline: the bound applies to the result itself.
    Nothing,
}

#[derive(Clone, Copy)]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
    /// The result is shown for information.
    Shown,
}

/// Selects the servers that a goal applies to. Goals never apply to the earlier build.
type Servers = fn(Server) -> bool;

const RAFT: Servers = |it| it == Server::of(Raft);
const CASPAXOS: Servers = |it| it == Server::of(Caspaxos);
const BOTH: Servers = |it| RAFT(it) || CASPAXOS(it);
const ANY_CASPAXOS: Servers = |it| CASPAXOS(it) || it == Server::of(CaspaxosOnRedis);
const THREADED: Servers = |it| it.threads.is_some();
const RAFT_4: Servers = |it| (it.subject, it.threads) == (Raft, Some(4));
const CASPAXOS_4: Servers = |it| (it.subject, it.threads) == (Caspaxos, Some(4));
const OURS: Servers = |it| it.subject.is_ours();
const ALL: Servers = |_| true;

/// The required ratio to etcd's rate with many clients: the README's 3x, less a third for variance.
const WELL_AHEAD: Bound = AtLeast(2.0);

const ONE_CLIENT: &str = "a lone client waits for as many round trips as in etcd";
const SHARED_CORES: &str = "the nodes and the client share this machine's cores";
const FORWARDED: &str = "two writes in three are forwarded, on shared cores";
const SECOND_TRIP: &str = "two writes in three need a second round trip";
const COLD_KEY: &str = "a key that was not written recently needs a second round trip";
const ONE_COPY: &str = "three replicas share the cores, and Redis has one copy";

/// The names of workloads or groups (separated by spaces), the metric, its baseline, the servers,
/// the bound, and a remark for the report on what limits the result other than our code's speed.
pub type Goal = (&'static str, Metric, Baseline, Servers, Bound, &'static str);

#[rustfmt::skip]
pub const GOALS: &[Goal] = &[
    ("http-put v2-put v2-get", PerSecond, On(EtcdV2), BOTH, WELL_AHEAD, ""),
    ("http-put", P99Ms, On(EtcdV2), BOTH, AtMost(0.5), ""),
    ("http-get", PerSecond, On(EtcdV3), BOTH, WELL_AHEAD, ""),
    ("http-stale-get", PerSecond, On(Limits), RAFT, Shown, ""),
    // Two thirds of the keys were last written through another node, so the rate is 1 / (1 + 2/3).
    ("http-put-all-members", PerSecond, In("http-put"), CASPAXOS, Shown, "about 0.6x, or less on shared cores"),
    ("http-put-all-members", PerSecond, In("http-put"), RAFT, Shown, FORWARDED),
    ("http-put-all-members", PerSecond, On(EtcdV2), CASPAXOS, AtLeast(1.0), SECOND_TRIP),
    ("http-put-all-members", PerSecond, On(EtcdV2), RAFT, AtLeast(1.0), FORWARDED),
    ("http-put-one-client", MedianMs, On(EtcdV2), BOTH, AtMost(1.0), ONE_CLIENT),
    ("http-put-hot", PerSecond, In("http-put-all-members"), BOTH, AtLeast(0.5), ""),
    ("increments", PerSecond, On(EtcdV2), BOTH, WELL_AHEAD, SHARED_CORES),
    // The upstream program on Redis with `appendfsync always`, as measured on a similar machine.
    ("increments", PerSecond, Number(1_300.0), ANY_CASPAXOS, Shown, "the original on Redis, read elsewhere"),
    ("many-keys", MemoryMib, Nothing, BOTH, AtMost(250.0), ""),

    ("put", PerSecond, On(EtcdV3), RAFT, AtLeast(3.5), ""),
    ("range", PerSecond, On(EtcdV3), RAFT, AtLeast(2.2), ""),
    ("put range", P99Ms, On(EtcdV3), RAFT, AtMost(0.5), ""),
    ("put range", CpuUs, On(EtcdV3), RAFT, AtMost(0.333), ""),
    ("put-1000-in-flight range-all-members kube-list-page", PerSecond, On(EtcdV3), RAFT, WELL_AHEAD, ""),
    ("put-all-members kube-update", PerSecond, On(EtcdV3), RAFT, WELL_AHEAD, FORWARDED),
    ("put-one-client put-one-client-follower range-one-client", PerSecond, On(EtcdV3), RAFT, AtLeast(1.0), ONE_CLIENT),
    // At a fixed rate, only latency distinguishes servers.
    ("put-random-arrivals", MedianMs, On(EtcdV3), OURS, Shown, ""),
    ("put-random-arrivals", P99Ms, On(EtcdV3), OURS, Shown, ""),
    ("grpc", PerSecond, On(EtcdV3), THREADED, Shown, SHARED_CORES),
    // A thread within this limit keeps up with an etcd that saturates eight cores.
    ("put range kube-update", BusiestThreadUs, CpuOf(EtcdV3), RAFT_4, AtMost(1.0 / 8.0), ""),
    ("range", MainThreadUs, CpuOf(EtcdV3), RAFT_4, Shown, ""),
    ("grpc v2", CpuUs, On(Raft), RAFT_4, Shown, ""),
    ("v2", PerSecond, On(EtcdV2), THREADED, Shown, SHARED_CORES),
    ("v2", BusiestThreadUs, OneThread, CASPAXOS_4, Shown, ""),
    ("v2", BusiestThreadUs, Earlier, CASPAXOS_4, Shown, ""),
    ("v2 redis pipeline", CpuUs, On(Caspaxos), CASPAXOS_4, Shown, ""),

    ("redis pipeline-one-incr pipeline-one-incr-expire", PerSecond, On(Redis), OURS, Shown, ONE_COPY),
    // These two have no bound, because each pair uses different load generators.
    ("redis-set", PerSecond, In("v2-put"), CASPAXOS, Shown, ""),
    ("redis-get", PerSecond, In("v2-get"), CASPAXOS, Shown, ""),
    ("redis-incr-hot", PerSecond, In("redis-incr"), CASPAXOS, AtLeast(0.5), ""),
    ("pipeline-incr", PerSecond, On(Redis), CASPAXOS, AtLeast(0.25), ""),
    ("pipeline-renewal", P99Ms, On(Redis), CASPAXOS, AtMost(3.0), ""),
    // Both commands must share one commit. Two commits would halve the rate.
    ("pipeline-one-incr-expire", PerSecond, In("pipeline-one-incr"), CASPAXOS, AtLeast(0.8), ""),

    ("watch", PerSecond, On(EtcdV3), RAFT, WELL_AHEAD, ""),
    ("watch", CpuUs, On(EtcdV3), RAFT, Shown, ""),
    ("memory", MemoryMib, On(EtcdV3), RAFT, AtMost(1.0), ""),
    ("large-values", PerSecond, On(EtcdV2), RAFT, AtLeast(1.0), "the nodes share this machine's cores and disk"),
    ("large-values", Written, Nothing, RAFT, AtMost(1.2), ""),

    ("keys-100000 keys-1000000", PerSecond, On(EtcdV2), CASPAXOS, AtLeast(1.0), COLD_KEY),
    ("keys-100000 keys-1000000", PerSecond, On(EtcdV2), RAFT, WELL_AHEAD, ""),
    ("keys-100000 keys-1000000", PerSecond, First, CASPAXOS, Shown, COLD_KEY),
    ("keys-100000 keys-1000000", PerSecond, First, RAFT, AtLeast(0.7), ""),
    ("value-bytes-1024", PerSecond, On(EtcdV2), BOTH, WELL_AHEAD, SHARED_CORES),
    ("value-bytes-65536", PerSecond, On(EtcdV2), BOTH, AtLeast(1.0), SHARED_CORES),

    ("soak", P999Ms, Own(MedianMs), ALL, AtMost(5.0), ""),
    // The first window is the warm-up.
    ("last-window", PerSecond, In("window-2"), ALL, Shown, ""),
    ("last-window", MemoryMib, In("window-2"), ALL, Shown, ""),
    ("last-window", DiskMib, In("window-2"), ALL, Shown, ""),

    ("grpc v2 redis pipeline", PerSecond, Earlier, BOTH, AtLeast(0.95), ""),
    ("http-put http-put-all-members http-get", PerSecond, Earlier, BOTH, AtLeast(0.95), ""),
    ("v2 http-put http-put-all-members http-get", CpuUs, Earlier, BOTH, AtMost(1.05), ""),
    ("keys-100000 keys-1000000 value-bytes-1024 value-bytes-65536", PerSecond, Earlier, BOTH, AtLeast(0.95), ""),
    ("grpc v2 redis pipeline http-put http-put-all-members http-put-hot http-get", Failed, Nothing, OURS, AtMost(0.0), ""),
];
