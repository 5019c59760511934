//! Lua 5.1 scripts, in a sandbox.
//!
//! A script sees only the functions that `prelude.lua` lists, through read-only proxies, so it
//! leaves nothing behind for the next one. A hook counts its instructions and checks the time, and
//! the allocator bounds its memory. Hooks do not interrupt C functions, so each one that is exposed
//! takes time in proportion to memory at worst; the others are guarded or replaced.

pub(crate) mod cache;
mod convert;
pub(crate) mod interpreter;
pub(crate) mod meter;
mod pattern;
