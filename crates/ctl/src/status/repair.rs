//! What a node reports about the checks and the repair of its store.

use serde_json::Value;

/// What is wrong according to a node's description of its checks and its repair.
pub(crate) fn trouble(state: &Value) -> Option<String> {
    let megabytes = |field: &str| state[field].as_u64().unwrap_or(0) / 1_000_000;
    if let Some(why) = state["waitsFor"].as_str().or(state["scrub"]["damage"].as_str()) {
        Some(why.into())
    } else if let Some(keys) = state["totalKeys"].as_u64().filter(|keys| *keys > 0) {
        let who =
            state["acceptor"].as_str().map_or("an acceptor".into(), |id| format!("acceptor {id}"));
        Some(format!("{who} is being repaired, and holds {} of {keys} keys", state["fetchedKeys"]))
    } else if state["isUnderWay"] == true && state["totalBytes"] == 0 {
        Some("a repair is awaited or under way; see its log".into())
    } else if state["isUnderWay"] == true {
        Some(format!(
            "it is being repaired, and has fetched {} of {} MB",
            megabytes("fetchedBytes"),
            megabytes("totalBytes")
        ))
    } else {
        (state["agrees"] == false).then(|| "no majority has its state".into())
    }
}
