//! Nodes stay within their limits under overload, and when clients or peers misbehave.

pub mod full_memory;
mod hostile_clients;
mod hostile_peers;
mod hot_key;
mod malformed;
mod memory;
mod threads;
