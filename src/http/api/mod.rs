//! The client APIs.

pub mod gryadka;
pub mod indices;
pub mod members;
pub mod raw;
pub mod v2;
pub mod v2_answer;
