//! RESP, the wire protocol: requests are parsed, and replies are encoded.

pub(crate) mod parser;
pub(crate) mod reply;
