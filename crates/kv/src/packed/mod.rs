//! Collections for indexes with millions of entries.
//!
//! Neighbors in an ordered index are mostly alike. These collections group them into leaves, and
//! store what a leaf's entries share only once. The compression is lossless, and no operation
//! rewrites more than a few leaves, so none pauses or needs a second copy of the data.
//!
//! Each collection keeps a total of the memory that it has allocated. Start reading at `table.rs`.
//!
//! | collection | entries |
//! |---|---|
//! | `Table` | records of numbers, ordered by their first fields |
//! | `PrefixMap` | byte strings with short values, in order |
//! | `KeyList` | byte strings in the order of their insertion |
//! | `Interner` | byte strings that many records refer to by number |

mod arrays;
mod interner;
mod key_list;
mod prefix_leaf;
mod prefix_map;
mod table;
mod table_leaf;
#[cfg(test)]
mod tests;
mod varint;

pub use arrays::{block_bytes, tree_entry_bytes};
pub use interner::Interner;
pub use key_list::KeyList;
pub use prefix_map::{Cursor, PrefixMap};
pub use table::{Finder, Table};
pub use varint::{read_varints, write_varint};
