//! The promises of `docs/etcd/upgrade.md`: interfaces of 0.10.0, and the data of every release.

mod contract;
mod former_errors;
mod stored_data;
mod too_old;
