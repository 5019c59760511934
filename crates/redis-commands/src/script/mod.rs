//! Lua 5.1 scripts, in a sandbox.
//!
//! A script sees only the functions that `prelude.lua` lists, through read-only proxies, so it
//! leaves nothing behind for the next one. A hook counts its instructions and checks the time, and
//! the allocator bounds its memory. Hooks do not interrupt C functions, so a C function is exposed
//! only if its time is at worst linear in the memory. The others are guarded or replaced.
//!
//! An error that Redis would also raise can be caught, and leaves the script's earlier writes in
//! place. Anything that Redis has and this server lacks ends the request without any of its writes.
//! Read `interpreter.rs` first.

mod bit;
pub(crate) mod cache;
mod catalog;
mod convert;
pub(crate) mod first_key;
mod host;
pub(crate) mod interpreter;
mod json;
pub(crate) mod meter;
mod pattern;
pub(crate) mod unsupported;
