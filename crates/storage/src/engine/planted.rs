//! Bugs that a simulated directory can plant, to show that the tests find them. A real directory
//! never plants any.

/// A deliberate bug, which breaks one of this crate's durability or integrity rules.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// A frame is synced before it is written.
    SyncBeforeWrite,
    /// The next frame is written before this one is durable.
    NextFrameTooEarly,
    /// A segment is removed before what was moved out of it is durable.
    RemovedTooEarly,
    /// An index file is completed before the changes that replaced its omitted puts are durable.
    IndexedTooEarly,
    /// A recycled file becomes a new segment before the zeros written over it are durable.
    SpareNotSynced,
    /// The directory is not synced when a segment is made.
    DirectoryNotSynced,
    /// A frame that lacks sectors is treated as corrupt, and a corrupt frame as a torn write.
    TornRuleInverted,
    /// Startup does not rewrite the last frame, although that frame's sync may have failed.
    LastFrameNotWrittenAgain,
    /// Recovery does not check that a frame follows the previous one by number and checksum.
    ChainNotChecked,
    /// A segment's deletes are dropped although older segments remain.
    DeletesDropped,
    /// A segment is removed before the name of its deletes file is durable.
    DeletesNotSynced,
    /// Startup rewrites the only intact slot of the manifest.
    IntactSlotRewritten,
    /// The bytes that a record refers to are not verified.
    ReferenceNotChecked,
}
