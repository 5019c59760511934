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
    let (micros, until_2028) = (epoch.elapsed().unwrap().as_micros() as u64, 63_072_000_000_000);
    micros.min(until_2028) + micros.saturating_sub(until_2028) / 50
}

/// The line with which a restore warns that small revisions will pass 32 bits.
pub fn width_warning() -> String {
    format!("warning: {}\n", kv::floor::width_warning(0, u64::MAX).unwrap())
}
