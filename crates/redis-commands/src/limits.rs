//! Limits on the memory and CPU time that Redis clients can make a node use.

use std::time::Duration;

/// The largest request or transaction, in bytes. It has room for the largest value.
pub const MAX_REQUEST_BYTES: usize = 2 << 20;
/// The largest reply, in bytes.
pub const MAX_REPLY_BYTES: usize = 2 << 20;
pub(crate) const MAX_ANONYMOUS_REQUEST_BYTES: usize = 16 << 10;
pub(crate) const MAX_INLINE_BYTES: usize = 64 << 10;
pub(crate) const MAX_WORDS: usize = 1024;
/// The size charged for a word or a reply element, in addition to its contents.
pub(crate) const WORD_OVERHEAD_BYTES: usize = 32;
pub(crate) const MAX_CLIENT_NAME_BYTES: usize = 1024;
/// The longest glob pattern or channel name.
pub(crate) const MAX_PATTERN_BYTES: usize = 512;
pub(crate) const MAX_SUBSCRIPTIONS: usize = 64;
pub(crate) const MAX_TRANSACTION_COMMANDS: usize = 1024;
/// The most scripts in a group of pipelined requests, because each has a budget of its own.
pub(crate) const MAX_GROUP_SCRIPTS: usize = 4;
/// The largest reply of a renewal that passes earlier commands. It is kept until they have ended.
pub(crate) const MAX_RENEWAL_REPLY_BYTES: usize = 512;
/// The longest TTL. As in Redis, now plus the TTL must fit an `i64`. This value ensures that until
/// the year 2109.
pub(crate) const MAX_TTL_MS: i64 = i64::MAX - (1 << 42);

pub(crate) const MAX_SCRIPT_BYTES: usize = 64 << 10;
pub(crate) const MAX_CACHED_SCRIPTS: usize = 1024;
pub(crate) const MAX_CACHED_SCRIPT_BYTES: usize = 8 << 20;
pub(crate) const MAX_REPLY_DEPTH: usize = 32;

pub(crate) const MAX_QUEUED_BYTES: usize = 64 << 20;
/// The most queued bytes for one key: half the node's limit, so a busy key leaves room for others.
pub(crate) const MAX_QUEUED_BYTES_PER_KEY: usize = MAX_QUEUED_BYTES / 2;
/// The size charged for a queued request, in addition to its words.
pub(crate) const REQUEST_OVERHEAD_BYTES: usize = 1 << 10;
/// The size limit of a batch, which is needed because the proposer evaluates it on its event loop.
pub(crate) const MAX_BATCH_BYTES: usize = 2 << 20;
/// The most attempts to commit a batch with scripts while other nodes keep changing its key.
pub(crate) const MAX_ATTEMPTS: usize = 64;

/// The resource limits shared by all scripts of one request.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub(crate) instructions: u64,
    /// The limit on allocation. Garbage counts too, as it is collected only between requests.
    pub(crate) memory_bytes: usize,
    /// The time limit. Counting instructions is not enough, as those on long strings are slow.
    pub(crate) time: Duration,
    pub(crate) source_bytes: usize,
    pub(crate) request_bytes: usize,
    /// The time limit of a batch. After it, the remaining requests are left for the next batch.
    pub(crate) batch_time: Duration,
    /// Whether exceeding this budget fails the request, instead of retrying it with a larger one.
    pub(crate) is_final: bool,
}

impl Budget {
    /// A budget that is enough for lock libraries' scripts, and small enough for an event loop.
    pub const QUICK: Budget = Budget {
        instructions: 5_000,
        memory_bytes: 128 << 10,
        time: Duration::from_millis(1),
        source_bytes: 4 << 10,
        request_bytes: 16 << 10,
        batch_time: Duration::from_millis(2),
        is_final: false,
    };

    /// The largest budget. It needs a dedicated thread.
    pub const FULL: Budget = Budget {
        instructions: 1_000_000,
        memory_bytes: 16 << 20,
        time: Duration::from_secs(1),
        source_bytes: MAX_SCRIPT_BYTES,
        request_bytes: usize::MAX,
        batch_time: Duration::from_millis(50),
        is_final: true,
    };
}
