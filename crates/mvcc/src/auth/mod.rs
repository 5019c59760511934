//! etcd's users, roles and permissions. The main type is `Auth`, in `state.rs`.
//!
//! A proposal names its [`Principal`] (its sender), whose rights every replica checks when it
//! applies the command. A read is checked against the state that it reads. So no member acts on a
//! revoked permission, even if it lags. Passwords arrive hashed; tokens are verified elsewhere.
//!
//! The state is immutable between batches. A change copies the maps, but shares their entries.

mod change;
mod data;
mod ranges;
mod rights;
mod rows;
mod state;

pub use change::{AuthChange, AuthCommand};
pub use data::AuthData;
pub use rights::{Principal, Rights};
pub use rows::Slot;
pub use state::{Auth, ROOT, UserEntry};
