//! Nodes start, find each other, elect leaders, and are added, replaced and upgraded.

mod addresses;
mod failover;
mod hashes;
mod identity;
mod leader_loss;
mod link;
mod membership;
mod names;
mod node;
mod readiness;
mod snapshot_catch_up;
mod upgrade;
