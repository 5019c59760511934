//! Runs the prepare phase for a write that has not been submitted yet.
//!
//! A prepare changes no value, so it may run while the write still waits for its turn. The result
//! is a cached promise like that of rule 7: a prepare quorum has promised the ballot and reported
//! the value, and no accept has used the ballot. If a rival prepares in between, the acceptors
//! reject the write's accept, and it starts over. A prepare that fails is not repeated.
//!
//! Scripts, large writes and contested keys get no early prepare. If the quorum is lost meanwhile,
//! a prepared write ends as unknown, where it would otherwise have failed in its prepare.

use kv::Key;

use super::Round;
use crate::proposer::Proposer;

/// With this many keys at work, no prepare runs ahead. This bounds the prepares, which no command's
/// permit covers. So busy a proposer shares its syncs among many keys anyway.
const MAX_KEYS_AT_WORK: usize = 32;

impl Proposer {
    /// Starts a prepare, unless it is needless, likely to fail, or would disturb a rival.
    pub(in crate::proposer) fn prepare_ahead(&mut self, key: Key) {
        let Proposer { context, works, .. } = self;
        let may_write =
            context.cluster.is_some() && !context.is_halted && context.full_quorum().is_none();
        if may_write
            && works.len() < MAX_KEYS_AT_WORK
            && !works.contains_key(&key)
            && !context.cached.contains(&key)
            // A reply has the key's stored value, whose size is not known before.
            && context.large_keys.is_empty()
            && !context.is_contested(&key)
            && context.lines.tickets(&key, context.now).is_empty()
        {
            Round { key: &key, work: works.entry(key.clone()).or_default(), context }.prepare();
        }
    }
}
