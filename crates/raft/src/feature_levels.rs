//! The feature levels, and what each one enables. A cluster's level says which data formats and
//! messages its members may use. An operator raises it once every member has been upgraded.

use identity::FeatureLevel;
use mvcc::HashOrder;

/// The feature level of directories, TTLs and the commands that change them.
pub const TREE_LEVEL: FeatureLevel = FeatureLevel::new(2);

/// From this level on:
///
/// - Replicas check each command when they apply it, and reject clients' writes during a restore.
/// - A v2 write need not store the parent directories of its key.
/// - The leader's reply to a forwarded request tells the follower that an entry is committed, and
///   the follower checks a read index against its own term.
pub const LEVEL_3: FeatureLevel = FeatureLevel::new(3);

/// From this level on, the v3 keyspace may have users, roles and alarms.
pub const AUTH_LEVEL: FeatureLevel = LEVEL_3;

/// From this level on, a member may be added as a voter or as a permanent learner, and be promoted.
pub const LEARNER_LEVEL: FeatureLevel = LEVEL_3;

/// From this level on, the chunks of a snapshot may arrive out of order.
pub const LEVEL_4: FeatureLevel = FeatureLevel::new(4);

/// From this level on, a v3 command may exceed etcd's default limits.
pub const OVERSIZE_LEVEL: FeatureLevel = LEVEL_4;

/// From this level on, members repair themselves and compare their states.
pub const REPAIR_LEVEL: FeatureLevel = LEVEL_4;

/// From this level on:
///
/// - A forwarded write has an ID, which its log entry lists, so the sender can find the outcome.
/// - Members report their leadership priorities, and a leader learns that an operator chose it.
pub const LEVEL_5: FeatureLevel = FeatureLevel::new(5);

/// From this level on, replicas may send the extensible messages of `envelope.rs`, and the state
/// may have rows with two-byte prefixes (see `state_machine/rows.rs`).
pub const LEVEL_6: FeatureLevel = FeatureLevel::new(6);

/// From this level on, members hash their v3 history in the order of its revisions, which is faster.
const LEVEL_7: FeatureLevel = FeatureLevel::new(7);

/// The order in which members at this level hash their v3 history. They compare those hashes, so
/// all must use the same order.
pub fn hash_order(level: FeatureLevel) -> HashOrder {
    if level >= LEVEL_7 { HashOrder::Revision } else { HashOrder::Key }
}
