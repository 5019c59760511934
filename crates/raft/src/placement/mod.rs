//! Which member leads: priorities, slow disks, and transfers of leadership.
//!
//! [`policy`] decides, [`preferences`] remembers what members and operators want, and
//! [`transfers`] collects the facts. [`handover`] carries out each transfer.

pub mod handover;
pub mod policy;
pub mod preferences;
pub mod transfers;
