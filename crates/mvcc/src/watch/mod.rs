//! The Watch service of one replica, without I/O.
//!
//! A watcher is a cursor: the next revision that it needs. It has no buffer, so a slow client
//! cannot overflow one. Watchers that select the same events form a *group*, which keeps its recent
//! events in wire format, within a budget shared by all groups. A watcher has three states:
//!
//! | State | Meaning |
//! |---|---|
//! | idle | It has every event up to the hub's revision. The group's next event wakes it. |
//! | pending | Its next events are in its group. They are sent when its stream has room. |
//! | lagging | Its group no longer has them, or never had. It reads the store, a page at a time. |
//!
//! Cursors only advance, by whole revisions, so events are ordered, unique and gapless. Progress is
//! reported only for idle watchers, so it never overtakes an event. Nor does the header of a
//! response with events, because a client that reconnects continues after the header's revision.
//!
//! The caller feeds a [`Hub`] with changes, requests and *demand* (a stream has room for more
//! responses), and carries out each [`Delivery`].
//! A replica may have a hub per thread. Each receives all changes, and they share a
//! [`SharedCounters`]. Read `hub.rs` first.

mod fetch;
mod groups;
mod hub;
mod limits;
mod parts;
mod response;
mod searches;
mod selector;
mod shared_counters;
mod stream;

pub use fetch::{Fetch, Page, PageKey};
pub use hub::{Counts, Hub};
pub use limits::Limits;
pub use response::Response;
pub use shared_counters::SharedCounters;
pub use stream::Delivery;

/// Identifies a stream of watchers. The caller never reuses one.
pub type StreamId = u64;

/// Identifies a watcher within its stream.
type WatchId = i64;
