//! What the other crates need from the operating system and the runtime: files, addresses, kernel
//! calls, standard error and the allocator. Only `allocator` and `kernel` have unsafe code.

pub mod address;
#[cfg(feature = "allocator")]
#[allow(unsafe_code, reason = "mimalloc has a C interface")]
pub mod allocator;
pub mod files;
pub mod journal;
#[allow(unsafe_code, reason = "no safe wrapper has these calls")]
pub mod kernel;
mod mutex;
mod task;
pub mod terminal;
pub mod text;
mod throttle;

pub use mutex::lock;
pub use task::spawn_background;
pub use throttle::Throttle;
