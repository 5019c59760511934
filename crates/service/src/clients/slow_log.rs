//! The latest slow Redis commands, for `SLOWLOG`. It keeps keys, and no other arguments.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use os::lock;

use super::current::current_session;

/// Commands this slow or slower are logged. This and `MAX_ENTRIES` are Redis's defaults.
pub const THRESHOLD: Duration = Duration::from_millis(10);
const MAX_ENTRIES: usize = 128;
const MAX_KEY_BYTES: usize = 128;

/// The ID for the next entry, and the entries, newest first.
#[derive(Default)]
pub struct SlowLog(Mutex<(u64, VecDeque<SlowCommand>)>);

#[derive(Clone)]
pub struct SlowCommand {
    pub id: u64,
    pub ended_at: SystemTime,
    pub took: Duration,
    pub command: &'static str,
    pub key: Option<Vec<u8>>,
    pub user: Option<String>,
    pub peer: SocketAddr,
    pub client_name: String,
}

impl SlowLog {
    /// Records a command of the current connection.
    pub fn add(&self, command: &'static str, key: Option<&[u8]>, took: Duration) {
        let Some(session) = current_session() else { return };
        let (user, peer, ended_at) =
            (session.account().user.clone(), session.peer, SystemTime::now());
        let client_name = session.redis.get().map_or_default(|it| lock(it).name.clone());
        let key = key.map(|key| key[..key.len().min(MAX_KEY_BYTES)].to_vec());
        let (id, entries) = &mut *lock(&self.0);
        entries.truncate(MAX_ENTRIES - 1);
        entries.push_front(SlowCommand {
            id: *id,
            ended_at,
            took,
            command,
            key,
            user,
            peer,
            client_name,
        });
        *id += 1;
    }

    /// Returns the entries, newest first.
    pub fn entries(&self) -> Vec<SlowCommand> {
        lock(&self.0).1.iter().cloned().collect()
    }

    pub fn reset(&self) {
        lock(&self.0).1.clear();
    }
}
