//! Parsing and validation shared by the APIs. Start at `form` for v2 parameters (`Form`), and at
//! `condition` for conditional writes (`Condition`).

pub mod authorization;
pub mod condition;
pub mod etag;
pub mod form;
pub mod prefer;
pub mod write_options;
