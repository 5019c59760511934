//! `--feature-gates`, which has replaced several of etcd's flags since 3.6.

use std::collections::BTreeMap;

use log::Level;

use crate::etcd::raw_settings::{Note, RawSettings, invalid};
use crate::etcd::table::NEEDLESS_GATES;
use crate::{FeatureGate, parse_flag};

const FLAG: &str = "feature-gates";
/// The only gate that has an effect here.
pub const COMPACT_HASH_CHECK: &str = "CompactHashCheck";
/// The gates whose values are the defaults for the gates of their stage.
const ALL_ALPHA: &str = "AllAlpha";
const ALL_BETA: &str = "AllBeta";
/// The gates that etcd turns on by default. The others are in the stage `ALPHA`.
const BETA: [&str; 3] = ["FastLeaseKeepAlive", "NonBlockingDefrag", "TxnModeWriteWithSharedBuffer"];

/// Returns all gates with their values. An unknown gate is an error, because a gate of a later etcd
/// release might affect security or durability.
pub fn feature_gates(
    given: &RawSettings,
    notes: &mut Vec<Note>,
) -> Result<Vec<FeatureGate>, String> {
    let list = given.list(FLAG);
    let mut gates = BTreeMap::new();
    for gate in &list {
        let (name, value) = gate.split_once('=').unwrap_or((gate, ""));
        let name = name.trim();
        if let Some((_, why)) = NEEDLESS_GATES.iter().find(|(known, _)| *known == name) {
            notes.push((Level::Info, format!("--{FLAG}: {name} has no effect: {why}")));
        } else if ![COMPACT_HASH_CHECK, ALL_ALPHA].contains(&name) {
            return Err(invalid(FLAG, format!("unknown gate {name:?}")));
        }
        let malformed = || invalid(FLAG, format!("{gate:?} is not NAME=true or NAME=false"));
        gates.insert(name, parse_flag(value.trim()).ok_or_else(malformed)?);
    }
    if given.is_on("compact-hash-check-enabled") {
        gates.insert(COMPACT_HASH_CHECK, true);
    }
    let gate = |name| {
        let is_default = BETA.contains(&name);
        let (stage, all) =
            if is_default || name == ALL_BETA { ("BETA", ALL_BETA) } else { ("ALPHA", ALL_ALPHA) };
        let is_on = gates.get(name).or(gates.get(all)).copied().unwrap_or(is_default);
        FeatureGate { name, stage, is_on }
    };
    let needless = NEEDLESS_GATES.map(|(name, _)| name);
    Ok([ALL_ALPHA, COMPACT_HASH_CHECK].into_iter().chain(needless).map(gate).collect())
}
