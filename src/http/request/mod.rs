//! Parsing and validation shared by the APIs.

pub mod authorization;
pub mod condition;
pub mod etag;
pub mod form;
pub mod prefer;
pub mod write_options;
