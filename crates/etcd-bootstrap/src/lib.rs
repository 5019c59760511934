//! How the members of `gryadka-etcd` agree on a new cluster, unless one exists. No I/O and no clock.
//!
//! A member brings an `origin`: its flags, or the data that it has converted from etcd's files.
//! Its `lookout` collects what the peers say, and decides whether it may take the next step of the
//! `agreement`. The server and the simulator both drive these.

#[doc(hidden)]
pub mod agreement;
#[doc(hidden)]
pub mod lookout;
#[doc(hidden)]
pub mod origin;
