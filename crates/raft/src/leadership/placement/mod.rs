//! Chooses which member leads, by connectivity, disk speed and priority, and transfers leadership.
//!
//! Read [`policy`] first: it decides. [`preferences`] remembers what members and operators want,
//! `Placement` in [`transfers`] collects the facts, and [`handover`] carries out each transfer.

pub mod handover;
pub mod policy;
pub mod preferences;
pub mod transfers;
