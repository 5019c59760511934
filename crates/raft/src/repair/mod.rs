//! How a member whose store may have lost data returns under its old ID.
//!
//! Read this safety argument first, and then the `Condition` state machine in `condition/mod.rs`.
//! `stale_store.rs`, `divergence.rs` and `digests.rs` detect that a store needs a repair. `fence.rs`
//! is the member's side of the repair, and `readmission.rs` is the side of the others.
//!
//! The member's *previous incarnation* may have voted and acknowledged entries that it no longer
//! knows of, and those messages may still be in flight. So it is *fenced*: it neither votes nor
//! acknowledges entries. There are two ways out, and both end with a *term* and a *floor*. The
//! member durably enters that term with its vote spent, follows only leaders of that term or a
//! later one, and helps elect nobody whose log ends below the floor. It does not campaign until its
//! own log has reached the floor. Until then each restart fences it again.
//!
//! # Admission
//!
//! The leader appends an entry A for the member, in its term T, and responds once A is committed.
//! The floor is A.
//!
//! 1. While the member is fenced it looks crashed, so the run up to A's commit is plain Raft. A is
//!    appended after the previous incarnation has ended, so a quorum *without* the member has it. A
//!    previous incarnation that still runs rejects A, and stops.
//! 2. Old acknowledgements are for entries before A, or for leaders that A's quorum has replaced.
//!    Whatever they committed is in every log that has A. A leader that still counts them can
//!    commit nothing with them that A does not commit anyway.
//! 3. Old votes are for terms up to T, whose leaders the member no longer elects or follows except
//!    for A's, or for candidates that lack A. Those also need a vote from A's quorum, which has
//!    none to give them. So it does no harm if the member votes again in such a term.
//! 4. What it acknowledges from now on, it has durably, with all that precedes it.
//! 5. An admission names the nonce that it replaces, so a delayed one changes nothing.
//!
//! A corrupt or stale store is set aside only after a leader has confirmed a quorum without the
//! member. The leader gives one such member at a time the [turn](crate::trust::permits). A corrupt store is
//! deleted once the new one has A. A stale or forked one is kept, because the quorum may itself run
//! on copies. A member that truncated a *torn tail* (an incomplete last write) keeps its store.
//!
//! # Resumption
//!
//! After a power cut, too many members may have torn tails to admit one another. So a member also
//! resumes once *every* voter has reported its term and log since the member started. The term and
//! the floor are the highest of these. This is safe because any vote of the previous incarnation
//! went to a candidate that has that term on its disk. Likewise, any entry that it helped commit is
//! on another voter too, at or below the floor. That fails only if all who held the entry lost it,
//! and then waiting would not help. A corrupt store may still hold it, so if there is one, only a
//! quorum of trusted stores resumes. A member whose new log has A may hold the last copy of a later
//! entry, so after a restart it counts as torn.
//!
//! Stale members resume in the same way, but only if the others are not a quorum or may lack what
//! the stale ones hold, none has lost its store, none has appended an entry since it started, and
//! the most complete log has all that they have applied. That is a cluster that has come back from
//! copies. It loses what no copy has. A stale member that may hold entries which the most complete
//! log lacks does not resume, because following that log would overwrite them.

pub mod comparison;
pub mod departure;
pub mod digests;
pub mod divergence;
pub mod fence;
pub mod readmission;
pub mod resumption;
pub mod stale_store;
