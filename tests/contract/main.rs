//! What every store and every disk must do, asked of each of them; and what every
//! module must not.
//!
//! `allocation_counter` sets this program's allocator. So it would not compile if the library chose
//! an allocator for the programs that use it.

mod build;
#[path = "../it/support/directory.rs"]
mod directory;
mod disks;
mod layers;
mod openraft_suite;
mod parsers;
#[path = "../it/support/redis_server.rs"]
mod redis_server;
#[path = "../it/support/requirements.rs"]
mod requirements;
mod snapshot_streams;
mod stores;

use directory::directory;
use requirements::require;
