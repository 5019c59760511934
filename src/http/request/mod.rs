//! Parsing and validation shared by the APIs.

pub mod authorization;
pub mod body;
pub mod condition;
pub mod credentials;
pub mod etag;
pub mod form;
pub mod guard;
pub mod idempotency;
pub mod prefer;
pub mod write_options;
