//! A Raft replica, built on openraft.
//!
//! Comments cite Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm*, by
//! section. "The dissertation" is Ongaro's.
//!
//! openraft implements the algorithm: elections with pre-vote, log replication, commitment, joint
//! membership and leadership transfer, with [ten exceptions](#where-we-depart-from-openraft). This
//! crate adds log storage, the state machine, snapshots, request handling, bootstrap and
//! self-repair.
//!
//! The crate uses no actors and no sockets. It sends messages through the [`Peers`] trait, and
//! writes to disk through a queue of [`Job`]s. A node connects these to its HTTP links and its
//! storage thread. The simulator in `tests/sim/raft/` connects them to a seeded network and a
//! simulated disk.
//!
//! # Where to start
//!
//! [`Replica`] is the entry point. It only connects the parts, which `replica/assembly.rs` builds.
//! To follow a write, read `write/submitter.rs`, `write/leader.rs`, `write/entries.rs`,
//! `storage/store/mod.rs` and `state_machine/apply.rs`, in that order.
//!
//! Each part uses only those that are listed before it. The parts from `core` on make up a running
//! replica. Each of them owns its state, and holds handles to the parts that it needs.
//!
//! | part | responsibility |
//! |---|---|
//! | `support` | the deterministic runtime, the TTL clock and other utilities |
//! | [`feature_levels`] | what each feature level enables |
//! | `types` | log entries, their commands and responses, and the reports about stores |
//! | `format` | the bytes of openraft's types, on disk and between replicas |
//! | [`message`] | the messages between replicas, and the bytes of commands and requests |
//! | `settings` | the configuration of a replica |
//! | `condition` | the states of a store that may have lost data, and the reasons to stop |
//! | [`cluster_match`] | whether a cluster that calls an empty member is that member's own |
//! | `state_machine` | applies entries by the rules of [`kv::tree`] and [`mvcc`], and serves reads |
//! | `storage` | the Raft log, snapshots, and the order in which writes become durable |
//! | `transport` | the leader's messages: pipelining, snapshot streaming, reachability |
//! | `consensus` | the only handle on the running openraft instance |
//! | `core` | the handles that the later parts share, who leads, and calls to the leader |
//! | `capacity` | what a replica accepts while it is short of disk space or memory |
//! | `trust` | whether the replica's own store may be trusted, and the votes that this rules out |
//! | `discovery` | what the peers know about the cluster, its members and their stores |
//! | `peer_checks` | the validation of other replicas' messages |
//! | `tokens` | the last uses of login tokens |
//! | `replication` | a follower's side: appending entries, installing snapshots |
//! | `compaction` | frees the space of old entries and versions |
//! | `reads` | read indices, and whether the replica keeps up |
//! | `leadership` | elections, failover, stepping down, priorities and transfers |
//! | `write` | a write's way into the log: batching, forwarding, appending |
//! | `expiry` | the expiry of TTLs and leases |
//! | `membership` | membership changes, and what members publish about themselves |
//! | `rebalancing` | moves the leadership to a better member |
//! | `repair` | detection of stale and forked stores, and how a member that has lost data returns |
//! | [`bootstrap`] | how members without data find or form their cluster |
//! | `replica` | the handle, which starts the parts and passes requests and calls to them |
//!
//! Each file begins with a description of its job. Files never import each other in a cycle.
//!
//! The methods of [`Replica`] return boxed futures. openraft is generic, so every crate that
//! awaited an unboxed future would compile it again.
//!
//! # Invariants
//!
//! Comments in this crate cite these as "rule N". A replica *participates* once it votes and
//! acknowledges entries. A store's *generation* is a version counter that grows as it is used.
//!
//! 1. Votes, entries and truncations are durable before they are acknowledged (figure 2). A crash
//!    may lose applied state, because the Raft log can replay it. The applied index is written
//!    together with the data, so no entry is applied twice.
//! 2. A client gets its response after its entry is committed and applied. If the leader is lost
//!    meanwhile, a follower finds the outcome of a forwarded write in its own log
//!    (`state_machine/forwarded_writes.rs`); otherwise it is unknown. A request that can never be
//!    committed is sent again, or has failed.
//! 3. A linearizable read waits for a read index whose term a quorum confirmed after the read
//!    began (§8; §6.4 of the dissertation). Reads never rely on a leader lease, which would
//!    trust clocks. (Followers do reject votes while they hear from a leader, §4.2.3 of the
//!    dissertation, and a leader that has lost its quorum rejects writes.)
//! 4. A snapshot is installed atomically, and never replaces a newer state.
//! 5. The ID of a member that was removed or has lost its data is never reused, unless the other
//!    members readmit that member (`repair/mod.rs`).
//! 6. A replica participates only after a quorum, itself included, has recorded the generation of
//!    its store, and only if no responding member knows a later generation. This excludes a stale
//!    copy of the store, which has forgotten votes and entries. `repair/stale_store.rs` lists
//!    the stale copies that this check misses.
//!
//! # Where we depart from openraft
//!
//! Each of these departures depends on the behavior of the pinned release of openraft, so check
//! them when you upgrade it. The first nine are optimizations, and have *planted bugs*: deliberate
//! bugs behind `is_planted!`, which the tests in `tests/sim/raft/` enable and must find.
//!
//! 1. **A follower treats the leader's reply as a commit notice** (`replication/commit_notice.rs`).
//!    The reply to a forwarded write proves that its entry is committed. The follower then passes
//!    openraft a synthetic heartbeat, and openraft commits by log position. The follower has the
//!    same entry at that position if its log comes from the leader of the entry's term, and it has
//!    not left that term (§5.3). A read index proves a commit only after an entry of its term has
//!    been applied. Bugs: `CommitsLaterLog`, `CommitsReadIndex`.
//! 2. **A read index needs no heartbeat round** if the leader and the requesting follower form a
//!    quorum (`reads/leader.rs`). The leader is still in its term when it replies, and the
//!    follower checks afterwards that it is in that term too. So no later leader existed when the
//!    read began. openraft's lease only supplies the index. Bug: `AnyFollowerIsQuorum`.
//! 3. **The conflict of a pipelined message is withheld** (`transport/pipeline.rs`) if the message
//!    may have overtaken another. openraft sees it as lost, which Raft tolerates.
//!    Bug: `ReportsEarlyConflicts`.
//! 4. **A waiting message without entries is replaced by the next message**
//!    (`transport/thrifty/mod.rs`). openraft lets a transport merge messages. The newer one has the
//!    same vote, and a commit index that is no lower. Bug: `SendsOlderMessage`, which a unit test
//!    finds.
//! 5. **A follower ends the lease of a dead leader** (`failover.rs`). It passes openraft a
//!    synthetic leadership transfer to another member. openraft then never renews that lease, so
//!    the follower rejects pre-votes itself if the leader returns. Bug: `TrustsOneWitness`.
//! 6. **A snapshot that the log covers is treated as a commit notice**
//!    (`replication/install_snapshot.rs`). The follower passes openraft a synthetic heartbeat that
//!    names the snapshot's last entry. If that entry matches, so do all before it (§5.3), and the
//!    follower keeps its state and its log. Bug: `SkipsSnapshot`.
//! 7. **A distant leader confirms reads with its own heartbeats** (`reads/leader.rs`). They name
//!    no entry and no commit index, so a follower only compares the vote. A quorum that accepts it
//!    after the read began shows that no later leader existed then. Bug: `CountsAnyReply`.
//! 8. **A leader sends the request for a transfer itself** (`placement/handover.rs`). Its own
//!    openraft keeps leading until it sees the successor's term, so a failed transfer needs no
//!    election. No read relies on the lease that the successor overrides. Bug: `TransfersBlindly`.
//! 9. **Granted pre-votes are held back while a rival with a lower ID campaigns**
//!    (`transport/election_order.rs`). openraft drops its own round of pre-votes when it grants the
//!    rival's vote, and then ignores the late grants. Bug: `CampaignsBesideRival`.
//! 10. **A peer's vote for this replica in a term that it has not reached is reported as a vote for
//!     nobody** (`Reply::disown_vote`). The vote was for another store of this member. The replica
//!     enters that term as a follower. A unit test and a seed of `only_copy.rs` check this.
//!
//! # Not implemented
//!
//! Lease-based reads and witness members.

pub mod bootstrap;
mod capacity;
pub mod cluster_match;
mod compaction;
mod condition;
mod consensus;
mod core;
mod discovery;
mod expiry;
pub mod feature_levels;
mod format;
mod leadership;
mod membership;
pub mod message;
mod peer_checks;
mod reads;
mod rebalancing;
mod repair;
mod replica;
mod replication;
mod settings;
mod state_machine;
mod storage;
mod support;
mod tokens;
mod transport;
mod trust;
mod types;
mod write;

pub use condition::Remedy;
pub use condition::cause::Cause;
pub use expiry::leases::LeaseTimers;
pub use feature_levels::{AUTH_LEVEL, LEARNER_LEVEL, LEVEL_6, OVERSIZE_LEVEL, TREE_LEVEL};
pub use format::{Formatted, decode_entry};
pub use identity::ReplicaId;
pub use message::{
    Announcement, AppendResponse, Call, ChangeError, Changed, Identity, Lane, LeadershipCall,
    MemberChange, Message, PeerRequest, Reply, SnapshotChunk, SnapshotReply, TokenId, VoteRequest,
};
pub use mvcc::Reader as V3Reader;
pub use reads::progress::Lag;
pub use repair::comparison::Comparison;
pub use replica::Replica;
pub use replica::startup::StartError;
pub use settings::{ElectionTimeout, Settings};
pub use state_machine::hash::StateHash;
pub use state_machine::observer::Observer;
pub use state_machine::state::{Applied, Members, State};
pub use storage::job::{Job, Jobs};
pub use storage::log::{ClusterRecord, SharedLog};
pub use storage::log_store::LogStore;
pub use storage::machine_adapter::StateMachine;
pub use storage::snapshot::{Blocking, Snapshots};
pub use storage::store::{OfflineState, Store, StoreBuilder, Syncer};
pub use support::clock::Clock;
pub use support::gathering::{Gatherer, gather};
pub use support::runtime::Runtime;
pub use tokens::uses::TokenUses;
pub use transport::connections::Connection;
pub use transport::lag::{ReplicationLag, STALL_TIME};
pub use transport::peers::{End, OwnPeers, Peers, RpcError};
pub use transport::reachability::{Contact, DISTANT};
pub use types::admission::{Admission, MAX_LEARNERS, MemberRequest};
pub use types::command::{LogCommand, Output as MachineOutput, RestoreBatch};
pub use types::envelope::Envelope;
pub use types::generations::{KnownGenerations, ReplicaGenerations};
pub use types::reports::{
    DistrustReason, KnownMembership, RepairCall, RepairReply, Report, SelfRepair,
};
pub use types::{
    AppendRequest, Entry, LogId, MAX_INDEX_FLOOR, Member, Membership, Payload, Profile,
    Publication, Published, Request, Response, SnapshotMeta, StoredMembership, TransferRequest,
    Types, Vote, VoteResponse,
};
pub use write::batches::CommandBatch;
pub use write::entries::MAX_ENTRY_BYTES;
pub use write::outputs::{to_answer, to_event, to_v3_output};
pub use write::single_member::WRONGLY_ALONE;
