//! Reads a node's `/metrics`, which its client listener serves too.

use std::io;
use std::time::Duration;

use client::{Operator, OperatorError};

const MAX_BYTES: usize = 16 << 20;

/// The metrics in Prometheus's text format.
pub async fn read(node: &Operator, timeout: Duration) -> Result<String, OperatorError> {
    let mut text = Vec::new();
    let take = |bytes: &[u8]| {
        text.extend_from_slice(bytes);
        if text.len() > MAX_BYTES { Err(io::Error::other("too many metrics")) } else { Ok(()) }
    };
    node.download("/metrics", timeout, take).await?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}
