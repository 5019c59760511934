//! Changes the members of a cluster (`changes.rs`), and records what each says about itself
//! (`publication.rs`).

pub mod changes;
pub mod publication;
