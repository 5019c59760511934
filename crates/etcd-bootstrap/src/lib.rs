//! How the members of `gryadka-etcd` agree on a new cluster, unless one exists. No I/O and no clock.
//!
//! A member brings an `origin`: its flags, or the data that it has converted from etcd's files.
//! Its `lookout` collects what the peers say, and decides whether it may take the next step of the
//! `agreement`. The server and the simulator both drive these. `kinship` tells a member's own cluster
//! from another that had its URL, and `directory` decides what a start does with the files it finds.

#[doc(hidden)]
pub mod agreement;
#[doc(hidden)]
pub mod directory;
#[doc(hidden)]
pub mod kinship;
#[doc(hidden)]
pub mod lookout;
#[doc(hidden)]
pub mod origin;
