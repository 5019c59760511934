//! How `gryadka-etcd` members bootstrap a new cluster, unless one exists. No I/O and no clock.
//!
//! Each member starts from an `origin`: its flags, or the data that it converted from etcd's files.
//! Its `peer_discovery` collects the peers' responses, and decides whether it may take the next
//! step of the `agreement`, which is the file to read first. The server and the simulator both
//! drive these. `directory` decides what a start does with the files that it finds, and
//! `forced_recovery` whether it obeys `--force-new-cluster`.

pub mod agreement;
pub mod directory;
pub mod forced_recovery;
pub mod origin;
pub mod peer_discovery;
