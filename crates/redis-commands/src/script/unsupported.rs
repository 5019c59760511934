//! Notifies a connection that its script failed because of an unsupported feature. The script may
//! have run on another thread, in a batch with those of other clients.

use std::sync::{Arc, Mutex};

use crate::protocol::reply::Reply;

const MAX_TEXT_BYTES: usize = 300;

/// A connection's latest error about an unsupported feature. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnmetNeed(Arc<Mutex<Option<Vec<u8>>>>);

impl UnmetNeed {
    pub fn note(&self, error: &Reply) {
        if let Reply::Error(text) = error {
            let text = text[..text.len().min(MAX_TEXT_BYTES)].to_vec();
            *self.0.lock().expect("a panic ends the process") = Some(text);
        }
    }

    /// Removes and returns the latest error, as one line of printable ASCII.
    pub fn take(&self) -> Option<String> {
        let text = self.0.lock().expect("a panic ends the process").take()?;
        let printable = |byte: u8| if byte.is_ascii_graphic() { char::from(byte) } else { ' ' };
        Some(text.into_iter().map(printable).collect())
    }
}
