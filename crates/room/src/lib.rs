//! Whether a member has room for more. It is internal to gryadka.

mod limit;

#[doc(hidden)]
pub use limit::{Limit, kept_bytes};
