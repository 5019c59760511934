//! `--feature-gates`, which has replaced several of etcd's flags since 3.6.

use std::collections::BTreeMap;

use log::Level;

use crate::etcd::raw_settings::{Note, RawSettings, invalid};
use crate::etcd::table::NEEDLESS_GATES;
use crate::parse_flag;

const FLAG: &str = "feature-gates";
const COMPACT_HASH_CHECK: &str = "CompactHashCheck";
/// The gate whose value is the default for every alpha gate that `--feature-gates` does not name.
const ALL_ALPHA: &str = "AllAlpha";

/// Whether `CompactHashCheck`, the only gate that has an effect here, is on. An unknown gate is an
/// error, because a gate of a later etcd release might affect security or durability.
pub fn compact_hash_check(given: &RawSettings, notes: &mut Vec<Note>) -> Result<bool, String> {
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
    Ok(gates.get(COMPACT_HASH_CHECK).or(gates.get(ALL_ALPHA)) == Some(&true))
}
