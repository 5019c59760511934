//! Data comes back from backups, archives, history and other members.

mod backup;
mod bulk;
mod recover;
mod replaced_host;
mod safe_defaults;
pub mod self_repair;
mod undo;

/// The revision above which a Raft cluster continues if it is restored now.
fn clock_floor() -> u64 {
    let epoch = humantime::parse_rfc3339("2026-01-01T00:00:00Z").unwrap();
    epoch.elapsed().unwrap().as_micros() as u64
}
