//! Describes the problems that a node reports about scrubbing and repairing its store.

use health::status::Repair;

/// Describes the problem in a node's scrub and repair state, if there is one.
pub(crate) fn trouble(state: &Repair) -> Option<String> {
    if let Some(why) = state.waits_for.as_ref().or(state.scrub.damage.as_ref()) {
        Some(why.clone())
    } else if let Repair { total_keys: keys @ 1.., fetched_keys, acceptor, .. } = state {
        let who =
            acceptor.clone().flatten().map_or("an acceptor".into(), |id| format!("acceptor {id}"));
        Some(format!("{who} is being repaired, and holds {fetched_keys} of {keys} keys"))
    } else if state.is_in_progress && state.total_bytes == 0 {
        Some("a repair is awaited or under way; see its log".into())
    } else if state.is_in_progress {
        let [fetched, total] = [state.fetched_bytes, state.total_bytes].map(|it| it / 1_000_000);
        Some(format!("it is being repaired, and has fetched {fetched} of {total} MB"))
    } else {
        (state.agrees == Some(false)).then(|| "no majority has its state".into())
    }
}
