//! Decides whether the tools may work with a server, given its release.

use serde_json::Value;

/// Fails if `version`, the response of the node at `url` to `GET /version`, shows a release before
/// 0.10.0. Such a node may misread some requests, or lack a route that the tools rely on.
pub fn check_release(url: &str, version: &Value) -> Result<(), String> {
    let release = version["gryadka"].as_str().unwrap_or_default();
    let mut numbers = release.split('.').map(|number| number.parse::<u32>().ok());
    match (numbers.next().flatten(), numbers.next().flatten()) {
        (Some(0), Some(..10)) => Err(format!(
            "{url} runs release {}, which is too old for this gryadkactl; upgrade all members to \
             0.10.0 first, and use gryadkactl 0.10.0 until then",
            release.escape_debug()
        )),
        _ => Ok(()),
    }
}
