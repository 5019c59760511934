//! The load generator of a node. The actor's type is in the `load` crate, because benchmarks
//! also run it without a node.

use std::io;
use std::time::Duration;

use actix::Arbiter;
use client::Endpoint;
use config::LoadActor;
use load::{LoadGenerator, LoadHandle, LoadPlan};

/// Starts a load generator on its own arbiter, so that a slow reader of its output blocks nothing
/// else.
pub fn start_load(load: &LoadActor, request_timeout: Option<Duration>) -> LoadHandle {
    let endpoints = load.endpoints.iter().map(|(name, url)| {
        Endpoint::new(name, &url.to_string()).expect("the deployment was checked")
    });
    let mut plan = LoadPlan::new(endpoints.collect(), Box::new(io::stdout()));
    plan.connections = load.connections.get() as usize;
    plan.duration = load.duration_seconds.map(|seconds| Duration::from_secs(seconds.get()));
    plan.format = load.format;
    plan.request_timeout = request_timeout.unwrap_or(plan.request_timeout);
    LoadGenerator::start_on(&Arbiter::new().handle(), plan)
}
