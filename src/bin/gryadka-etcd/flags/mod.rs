//! etcd's flags, variables and configuration file, and their translation into a node's settings.

pub(crate) mod action;
mod addresses;
pub(crate) mod certificates;
mod feature_gates;
pub(crate) mod help;
pub(crate) mod initial_cluster;
pub(crate) mod plan;
pub(crate) mod raw_settings;
pub(crate) mod sources;
pub(crate) mod table;
pub(crate) mod values;
mod yaml;
