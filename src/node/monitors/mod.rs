//! The tasks that watch a running node, and report to its log and to systemd.

pub(crate) mod health;
pub(crate) mod memory;
pub(crate) mod peers;
mod slow_requests;
pub(crate) mod systemd;
pub(crate) mod voters;
