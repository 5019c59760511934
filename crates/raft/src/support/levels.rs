//! The feature levels, and what each one enables.

use identity::FeatureLevel;

/// From this level on:
///
/// - Replicas check each command against the restore mark when they apply it.
/// - A write may leave its parents implicit.
/// - Every follower learns of a commit from the reply to its request, and checks a read index
///   against its own term.
pub const LEVEL_3: FeatureLevel = FeatureLevel::new(3);

/// From this level on, the v3 keyspace may have users, roles and alarms.
pub const AUTH_LEVEL: FeatureLevel = LEVEL_3;

/// From this level on, a member may be added as a voter or as a permanent learner, and be promoted.
pub const LEARNER_LEVEL: FeatureLevel = LEVEL_3;

/// From this level on, the chunks of a snapshot may arrive out of order.
pub const LEVEL_4: FeatureLevel = FeatureLevel::new(4);

/// From this level on, a v3 command may exceed etcd's default limits.
#[doc(hidden)]
pub const OVERSIZE_LEVEL: FeatureLevel = LEVEL_4;

/// From this level on, members repair themselves and compare their states.
pub const REPAIR_LEVEL: FeatureLevel = LEVEL_4;

/// From this level on:
///
/// - A forwarded write has an ID, and its entry has a receipt.
/// - Members report their priorities to the leader, and a leader learns that an operator chose it.
pub const LEVEL_5: FeatureLevel = FeatureLevel::new(5);

/// From this level on, replicas send envelopes, and the state may have
/// extended rows.
pub const LEVEL_6: FeatureLevel = FeatureLevel::new(6);
