//! Whole changes of the acceptors, as one safe step after the other: see [`next`].

#[doc(inline)]
pub use caspaxos::plan::{
    Lists, MAX_ACCEPTORS, Next, NextLists, Operation, PlanError, listed, majority, next,
};
