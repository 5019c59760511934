//! Converts a CASPaxos acceptor from the first release (commit 900dea8) to store format 5.
//! Registers (the state of each key) keep their ballots, so a value that was not chosen is settled
//! by the next proposer that reads it, as after any restart.
//!
//! An acceptor's `Fence` is the lowest *epoch* (configuration number) and *age* (garbage collection
//! number) that it serves. Its *floor* bounds the ballot counters and indices of all collected
//! registers. A *dead* register is a tombstone or holds only a promise, and so can be collected.

use caspaxos::acceptor::Register;
use caspaxos::{Age, Configuration, Epoch, Fence, Membership, RegisterValue, TombstoneFloor};
use identity::Nonce;
use kv::Key;
use serde::Deserialize;
use storage::Space;

use crate::configuration::{KnownCluster, OldConfiguration};
use crate::encoding::{decode, decode_register, encode};
use crate::error::{Context, Result};
use crate::source::Source;
use crate::target::Target;

/// Added to every acceptor's CASPaxos age, so the order of the ages is preserved. This locks out
/// proposers of the first release (900dea8), which write to Redis directly: their age is now too
/// low, and they cannot decode the acceptor's `Fence`, from which they would learn the new age.
const AGE_OFFSET: u64 = 1 << 20;

/// An acceptor's metadata in release 900dea8.
#[derive(Default, Deserialize)]
pub struct AcceptorMetadata {
    pub epoch: Epoch,
    pub configuration: Option<OldConfiguration>,
    pub age: Age,
    pub floor: TombstoneFloor,
    /// Not migrated, because only proposers with requests in flight need it.
    pub _collected: Vec<u64>,
    /// Whether the acceptor was recorded as a member of the cluster.
    pub is_enrolled: bool,
}

impl AcceptorMetadata {
    /// Converts the metadata. `counter` is the highest ballot counter in the acceptor's registers.
    pub fn into_membership(self, cluster: &KnownCluster, counter: u64) -> Membership {
        // 900dea8 enrolled acceptors at the first membership change, which ends the initial epoch,
        // `FOUNDING`. After that, an acceptor that is not enrolled has lost its data or was
        // removed, and must not count toward a quorum. It gets a membership without a cluster.
        let is_initial = self.epoch == Epoch::FOUNDING && cluster.epoch() == Epoch::FOUNDING;
        let mut membership = Membership::new(Nonce(rand::random()));
        if !self.is_enrolled && !is_initial {
            return membership;
        }
        let configuration = self.configuration.map(Configuration::from);
        let configuration = configuration.or_else(|| cluster.initial.clone());
        // If the initial configuration is unknown, use epoch 0: the acceptor then asks a proposer.
        let lacks_initial = configuration.is_none() && self.epoch == Epoch::FOUNDING;
        membership.fence = Fence {
            epoch: if lacks_initial { Epoch(0) } else { self.epoch },
            configuration,
            age: Age(self.age.0.saturating_add(AGE_OFFSET)),
            floor: self.floor,
            ..Fence::default()
        };
        membership.cluster = Some(cluster.id);
        membership.admitted = self.epoch;
        membership.counter = counter.max(self.floor.counter);
        membership
    }
}

/// Rewrites the configuration register, the reserved key that holds the cluster's configuration.
/// The next membership change compares it byte for byte with the active configuration. Other values
/// stay as they are.
pub fn convert_value(key: &[u8], value: &mut RegisterValue) -> Result<()> {
    if key == Key::configuration().as_str().as_bytes()
        && let Some(text) = &mut value.record.value
    {
        let old: OldConfiguration = serde_json::from_slice(text)?;
        *text = serde_json::to_vec(&Configuration::from(old))?.into();
    }
    Ok(())
}

/// Describes a migrated acceptor to the operator.
pub fn summary(id: &str, registers: u64, membership: &Membership) -> String {
    let note = if membership.cluster.is_some() { "" } else { ", not a cluster member" };
    format!("acceptor {id} ({registers} registers{note})")
}

/// Converts the store's embedded acceptor, if it has one, and returns a summary.
pub fn convert(
    source: &Source,
    target: &mut Target,
    cluster: &KnownCluster,
) -> Result<Option<String>> {
    if !source.has_keyspace("meta") {
        return Ok(None);
    }
    let (name, id) = source.owner("meta", "acceptor")?;
    target.set_owner(&name, "acceptor", &id)?;
    let (mut registers, mut counter) = (0, 0);
    source.scan("registers", |key, bytes| {
        let mut register: Register = decode_register(bytes)?;
        convert_value(key, &mut register.value)?;
        registers += 1;
        counter = register.seen().counter.max(counter);
        if register.is_dead() {
            target.put(Space::Dead, key, Vec::new())?;
        }
        target.put(Space::Registers, key, encode(&register))
    })?;
    let standing = source.get("meta", "standing")?.map(|bytes| decode::<AcceptorMetadata>(&bytes));
    let standing = standing.transpose().context("acceptor metadata")?.unwrap_or_default();
    let membership = standing.into_membership(cluster, counter);
    target.put(Space::Acceptor, b"membership", encode(&membership))?;
    Ok(Some(summary(&id, registers, &membership)))
}
