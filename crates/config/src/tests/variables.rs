//! The variables that every server accepts.

use std::time::Duration;

use crate::NodeConfig;

fn with(name: &str, value: &str) -> Result<NodeConfig, String> {
    NodeConfig::default().with_variables(|asked| (asked == name).then(|| value.to_owned()))
}

#[test]
fn the_request_timeout_also_raises_the_timeouts_between_nodes() {
    let config = with("GRYADKA_REQUEST_TIMEOUT", "16s").unwrap();
    assert_eq!(config.request_timeout, Some(Duration::from_secs(16)));
    assert_eq!(config.peers.min_timeout, Duration::from_secs(2));
}

#[test]
fn an_empty_variable_is_unset_and_an_invalid_one_is_named() {
    assert_eq!(with("GRYADKA_REQUEST_TIMEOUT", "").unwrap().request_timeout, None);
    assert_eq!(with("GRYADKA_MEMORY_LIMIT_BYTES", "0").unwrap().memory_limit_bytes, None);
    let error = with("GRYADKA_REQUEST_TIMEOUT", "1s").unwrap_err();
    assert_eq!(error, "GRYADKA_REQUEST_TIMEOUT: expected 3s to 60s");
}
