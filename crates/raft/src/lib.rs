//! Raft: a log that a leader replicates (Ongaro and Ousterhout, *In Search of
//! an Understandable Consensus Algorithm*; "the dissertation" is Ongaro's).
//!
//! The rules of the paper are openraft's work: terms and votes, the order of
//! the log, commitment, pre-vote, joint membership, leader transfer. The
//! [exceptions](#where-we-decide-in-openrafts-stead) are listed below. This
//! crate is what the paper leaves to an implementer, and what openraft asks
//! for:
//!
//! | file | what it decides |
//! |---|---|
//! | `runtime`, `watch` | tokio, made to repeat itself for the simulator |
//! | `levels` | what needs which feature level |
//! | `clock` | how fast TTLs count down |
//! | `admission` | when a new member gets its vote |
//! | `doubt`, `cause`, `condition`, `turns` | when a store that may have lost data can be used again |
//! | `history`, `observations` | whether members share one history |
//! | `command` | the interface to state machines: commands, outputs, events |
//! | [`types`](Types) | what an entry, a member and an answer are |
//! | `generations` | which copy of a member's data is an older one |
//! | [`message`], `peers` | what replicas say to each other, and on which lane |
//! | `reachability` | which members can call which |
//! | `log_tail`, `log_sizes`, `log` | what of the log is in memory |
//! | `rows`, `request_tables` | what keys remember of requests, and how long |
//! | `resident`, `sweep` | which rows stay in memory; how large ranges are removed |
//! | `v3_rows` | how [`mvcc`] reaches its rows |
//! | `applied`, `hashing`, `state`, `reading` | what readers see, and at which index |
//! | `transaction`, `application` | what entries do to rows, by the rules of [`tree`] |
//! | `snapshot`, `incoming` | all records, for members that are far behind |
//! | `job`, `store` | what is on the disk before what is answered |
//! | `compaction` | when a snapshot is due, and what of the log stays behind it |
//! | `thrifty` | which followers get their entries in larger batches |
//! | `pipeline` | how many messages a follower has in flight |
//! | `sending` | how a snapshot is streamed, and resumed |
//! | `log_store`, `state_machine`, `network` | log, state and messages as openraft wants them |
//! | `gathering`, `writes` | one entry for all commands that wait |
//! | `replica` | what the parts below share |
//! | `leader` | what a leader does for the others: entries, read indices, hand-over |
//! | `members` | members come, catch up, and go for good |
//! | `raising` | the feature level and the index floor |
//! | `belonging` | which cluster a replica is of, and that it was not emptied |
//! | `announcing` | that its data is not an older copy |
//! | `repair`, `readmitting`, `comparing` | how a member returns after damage; how that is found |
//! | `check_quorum` | a leader that no quorum hears, or can call, gives way |
//! | `receiving`, `compacting` | the leader's snapshot; when the log is shortened |
//! | `callers` | what another replica cannot honestly say |
//! | `serve` | what other replicas ask, and what is asked of the leader |
//! | `following` | how a follower learns of commits without delay |
//! | `batches` | the way of every command to an entry |
//! | `dispatch` | the way of every message from another replica |
//! | `clients` | what clients ask |
//! | `v3` | v3 commands, and the pace of physical compaction |
//! | `expiring` | which replica proposes the end of a TTL, and when |
//! | `leases` | the same for v3 leases |
//! | `run` | start, and what a replica does by itself |
//!
//! A file imports only from those above it. Files are grouped by job into `support`, `storage`,
//! `machine`, `transport`, `membership` and `serving`.
//!
//! It knows no actors and no sockets: [`Peers`] and the queue of [`Job`]s are
//! its two openings. In a node, links and the storage thread stand behind them;
//! in `tests/sim/raft/`, a seeded network and a disk that crashes.
//!
//! What [`Replica`] gives to be awaited is boxed: openraft is generic, and is compiled
//! by whoever awaits it otherwise.
//!
//! # What must hold
//!
//! Comments of this crate cite these as rules.
//!
//! 1. Nothing is answered before it is durable: votes, entries, truncations
//!    (figure 2). What is applied may be lost in a crash, since the log has it;
//!    the applied index is written with the data, so that nothing is applied
//!    twice.
//! 2. A client's answer comes after commit and apply. What was appended and
//!    then lost its leader is unknown; what was refused before that has failed.
//! 3. A linearizable read waits for an index whose term a quorum has confirmed after
//!    the read began (§8; §6.4 of the dissertation). It rests on no lease, which
//!    would trust clocks. (Followers refuse votes while they hear a leader, §4.2.3
//!    of the dissertation; and a leader that no quorum hears refuses writes.)
//! 4. A snapshot is installed whole or not at all, and never over a state that
//!    is newer.
//! 5. The id of a member that is gone, or whose data is gone, is not used again, unless the
//!    others admit that member again (`repair`).
//! 6. A replica takes part only once a quorum, itself included, has noted the
//!    generation of its store, and nobody who answered knows a later one: an older
//!    copy has forgotten votes and entries. `announcing` says which copies that
//!    cannot notice.
//!
//! # Where we decide in openraft's stead
//!
//! Each of these rests on the behavior of the pinned release of openraft: check them when it
//! changes. `tests/sim/raft/replies.rs` finds the planted bugs.
//!
//! 1. **A reply counts as a commit** (`following`). A follower gives openraft a heartbeat that no
//!    leader sent, and openraft commits by position. The reply proves that the entry is committed.
//!    The entry at that position is the same one if this log comes from the leader of the entry's
//!    term, and this replica has not left that term (§5.3). A read index proves a commit only once
//!    an entry of its term is applied. Bugs: `CommitsEarlierLog`, `CommitsLaterLog`,
//!    `CommitsReadIndex`.
//! 2. **A read index needs no heartbeat round** if the leader and the asking follower are a quorum
//!    (`leader`). The leader is still in its term when it replies, and the follower checks
//!    afterwards that it is too. So no later leader existed when the read began. openraft's lease
//!    only supplies the index. Bug: `AnyFollowerIsQuorum`.
//! 3. **A heartbeat is answered while the disk is busy** (`serve/heartbeats`). The same vote and
//!    position were acknowledged before, so they are durable, and the vote is checked again. The
//!    answer promises nothing new. Bug: `AcknowledgesEarly`.
//! 4. **Some replies are hidden** (`pipeline`): the conflict of a message that may have overtaken
//!    another, and a reply that openraft would also count for a later message. To openraft they are
//!    lost, which Raft tolerates. Bug: `ReportsEarlyConflicts`.
//! 5. **A message without entries is replaced by the next one** (`thrifty`). openraft counts the
//!    reply for all messages taken so far. That is sound because the one sent is the last one
//!    taken, so the reply is newer than all of them. Bug: `SendsOlderMessage`, which a unit test
//!    finds.
//!
//! # What is left out
//!
//! Reads of a leader's lease, and witnesses.

mod machine;
mod membership;
pub mod message;
mod planted;
mod replica;
mod run;
mod serving;
mod settings;
mod storage;
mod support;
mod transport;
mod types;

#[doc(hidden)]
pub use machine::command::UnsignedWrite;
pub use machine::command::{
    Command as MachineCommand, Observer, Output as MachineOutput, RestoreBatch,
};
pub use machine::hashing::StateHash;
pub use machine::rows::TREE_LEVEL;
pub use machine::state::{Applied, Members, State};
pub use machine::state_machine::{SnapshotBuilder, StateMachine};
pub use membership::admission::{Admission, MAX_LEARNERS, MemberRequest};
pub use membership::generations::{KnownGenerations, ReplicaGenerations};
#[doc(hidden)]
pub use membership::{
    cause::Cause,
    condition::Remedy,
    doubt::{Comparison, Doubt, RepairCall, RepairReply, Report, Roster, SelfRepair},
};
pub use message::{
    Announcement, Call, ChangeError, Changed, Identity, Lane, MemberChange, Message, Reply,
    SnapshotChunk, SnapshotReply,
};
pub use planted::Bug;
#[cfg(feature = "planted-bugs")]
pub use planted::ReplyBug;
#[doc(hidden)]
pub use planted::ShortcutBug;
pub use replica::Replica;
pub use run::StartError;
pub use serving::gathering::gather;
#[doc(hidden)]
pub use serving::leases::LeaseTimers;
pub use serving::progress::Lag;
pub use serving::raising::MAX_INDEX_FLOOR;
#[doc(hidden)]
pub use serving::writes::MAX_ENTRY_BYTES;
#[doc(hidden)]
pub use serving::{batches::CommandBatch, clients::to_event, serve::to_answer, v3::to_v3_output};
#[doc(hidden)]
pub use settings::Options;
pub use settings::Settings;
pub use storage::job::{Job, Jobs};
pub use storage::log::{Belonging, SharedLog};
pub use storage::log_store::LogStore;
pub use storage::snapshot::{Blocking, Snapshots};
pub use storage::store::Store;
#[doc(hidden)]
pub use storage::store::{Remains, Seeding};
pub use support::clock::Clock;
#[doc(hidden)]
pub use support::levels::OVERSIZE_LEVEL;
pub use support::levels::{AUTH_LEVEL, LEARNER_LEVEL};
pub use support::runtime::Runtime;
#[doc(hidden)]
pub use support::{lock::lock, throttle::Throttle};
#[doc(hidden)]
pub use transport::network::SLOWEST_TIME_PER_BYTE;
pub use transport::peers::{End, OwnPeers, Peers, RpcError};
pub use transport::reachability::Contact;
#[doc(hidden)]
pub use transport::reachability::DISTANT;
pub use types::{
    Entry, LogId, Member, Profile, Publication, Published, Request, Response, SnapshotMeta,
    StoredMembership, Types, Vote,
};

pub use identity::ReplicaId;
pub use mvcc::Reader as V3Reader;
