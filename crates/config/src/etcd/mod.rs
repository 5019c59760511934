//! etcd's flags, variables and configuration file, and their translation into a node's settings.
//!
//! [`table`] lists every setting. [`sources`] reads the operator's values into
//! [`raw_settings::RawSettings`], and [`translation`] turns those into a [`crate::NodeConfig`].
//! What depends on the data directory, such as the member's ID, is left to `gryadka-etcd`.

pub mod addresses;
pub mod certificates;
mod feature_gates;
pub mod help;
pub mod raw_settings;
pub mod releases;
pub mod sources;
pub mod table;
pub mod translation;
pub mod values;
pub mod way_back;
mod yaml;
