//! The client APIs.

pub mod gryadka;
pub mod indices;
pub mod member_changes;
pub mod members;
pub mod raw;
pub mod stats;
pub mod v2;
pub mod v2_answer;
pub mod v2_json;
