//! The product as its users meet it: real processes over real sockets.

#[macro_use]
mod support;

mod addresses;
mod applications;
mod backup;
mod bench;
mod chaos;
mod client;
mod collection;
mod command_line;
mod damage;
mod demo;
mod deploy;
mod disks;
mod etcd_v2;
mod exactly_once;
mod example;
mod faults;
mod hostile_clients;
mod hostile_peers;
mod hot_key;
mod identity;
mod laboratory;
mod leader_loss;
mod link;
mod malformed;
mod membership;
mod monitoring;
mod node;
mod original_steps;
mod perseus;
mod raftkvd;
mod raw_conditions;
mod recover;
mod releases;
mod remote;
mod replica_api;
mod security;
mod slow_listing;
mod snapshot_catch_up;
mod suite;
mod ten_nodes;
mod two_clusters;
mod upgrade;
