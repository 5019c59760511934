//! The cache of script sources by SHA-1 digest, in which `EVALSHA` looks its script up.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use sha1::{Digest as _, Sha1};

use crate::command::syntax::TOKEN;
use crate::command::words::is;
use crate::limits::{MAX_CACHED_SCRIPT_BYTES, MAX_CACHED_SCRIPTS};

pub(crate) type Digest = [u8; 20];

#[derive(Clone, Debug)]
pub(crate) struct Script {
    pub digest: Digest,
    pub source: Bytes,
    /// Whether the script must be cached once it is known to compile.
    pub is_new: bool,
    /// Whether the source contains `GRYADKA.TOKEN`. Earlier writes are then committed before the
    /// script runs. A script that computes that name gets an error if they have not been.
    pub names_token: bool,
}

/// A node's scripts. When it is full, the least recently used one is dropped; clients respond to
/// `NOSCRIPT` by sending the source again.
#[derive(Default)]
pub struct ScriptCache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    scripts: HashMap<Digest, Entry>,
    bytes: usize,
    uses: u64,
}

struct Entry {
    script: Script,
    last_use: u64,
}

impl ScriptCache {
    pub(crate) fn find(&self, digest: &Digest) -> Option<Script> {
        let entries = &mut *self.lock();
        let entry = entries.scripts.get_mut(digest)?;
        entries.uses += 1;
        entry.last_use = entries.uses;
        Some(entry.script.clone())
    }

    pub(crate) fn identify(&self, source: &Bytes) -> Script {
        let digest = digest(source);
        let cached = self.find(&digest).filter(|cached| cached.source == source);
        cached.unwrap_or_else(|| {
            let names_token = source.windows(TOKEN.len()).any(|word| is(word, TOKEN));
            Script { digest, source: source.clone(), is_new: true, names_token }
        })
    }

    /// Caches a script. Returns false if a different script has its digest (a SHA-1 collision).
    pub(crate) fn insert(&self, script: &Script) -> bool {
        let entries = &mut *self.lock();
        if let Some(entry) = entries.scripts.get(&script.digest) {
            return entry.script.source == script.source;
        }
        entries.uses += 1;
        entries.bytes += script.source.len();
        let entry =
            Entry { script: Script { is_new: false, ..script.clone() }, last_use: entries.uses };
        entries.scripts.insert(script.digest, entry);
        while entries.scripts.len() > MAX_CACHED_SCRIPTS || entries.bytes > MAX_CACHED_SCRIPT_BYTES
        {
            let oldest = entries.scripts.iter().min_by_key(|(_, entry)| entry.last_use);
            let (&digest, entry) = oldest.expect("a full cache has scripts");
            entries.bytes -= entry.script.source.len();
            entries.scripts.remove(&digest);
        }
        true
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().expect("a panic ends the process")
    }
}

pub(crate) fn digest(source: &[u8]) -> Digest {
    Sha1::digest(source).into()
}

pub(crate) fn hex(digest: &Digest) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Parses a hexadecimal digest in upper or lower case.
pub(crate) fn parse_digest(text: &[u8]) -> Option<Digest> {
    let mut digest = Digest::default();
    if text.len() != 2 * digest.len() {
        return None;
    }
    for (position, digit) in text.iter().enumerate() {
        digest[position / 2] = digest[position / 2] << 4 | char::from(*digit).to_digit(16)? as u8;
    }
    Some(digest)
}
