//! Which member leads: priorities, slow disks, and transfers of leadership.
//!
//! Read [`policy`] first: it decides. [`preferences`] remembers what members and operators want,
//! `Placement` in [`transfers`] collects the facts, and [`handover`] carries out each transfer.

pub mod handover;
pub mod policy;
pub mod preferences;
pub mod transfers;
