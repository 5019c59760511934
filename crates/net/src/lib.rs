//! What all connections share: DNS, TLS, timeouts that follow progress, and injected faults.

pub mod chaos;
pub mod dns;
pub mod tcp;
pub mod tls;
