//! `gryadkactl`, the load generators, and the command lines of all programs.

mod bench;
mod command_line;
mod etcd_operator;
mod laboratory;
mod locks;
mod perseus;
mod reference;
mod suite;
mod two_clusters;
mod v3_commands;
