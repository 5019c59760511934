//! Plans a change of acceptors as a sequence of safe steps: see [`next`].

#[doc(inline)]
pub use caspaxos::configuration::plan::{
    Lists, MAX_ACCEPTORS, Next, NextLists, Operation, PlanError, listed, majority, next,
};
