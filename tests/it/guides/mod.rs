//! The demo and the manual's first steps work as they are printed.

mod demo;
mod example;
mod original_steps;
mod passwords;
mod raftkvd;
mod ten_nodes;
mod tutorial;
