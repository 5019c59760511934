//! Bugs that a simulated directory plants, to show that tests find them. A real one
//! plants none.

/// A way to break a rule of this crate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// A frame is synced before it is written.
    SyncBeforeWrite,
    /// The next frame is written before this one is durable.
    NextFrameTooEarly,
    /// A segment is removed before what was moved out of it is durable.
    RemovedTooEarly,
    /// An index file is complete before the changes are durable that replaced what it lacks.
    IndexedTooEarly,
    /// A spare segment takes its place before its zeros are durable.
    SpareNotSynced,
    /// The directory is not synced when a segment is made.
    DirectoryNotSynced,
    /// A frame that lacks sectors is taken for damage, and one that has them all for a
    /// write that was cut off.
    TornRuleInverted,
    /// A start trusts the last frame that it reads, though its sync may have failed.
    LastFrameNotWrittenAgain,
    /// A frame may follow any other one.
    ChainNotChecked,
    /// A segment's deletes are dropped although older segments remain.
    DeletesDropped,
    /// A segment is removed before the name of its deletes file is durable.
    DeletesNotSynced,
    /// A start rewrites the only intact slot of the manifest.
    IntactSlotRewritten,
    /// The bytes that a record refers to are not verified.
    ReferenceNotChecked,
}
