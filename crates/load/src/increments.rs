//! The uncontended workload: every connection increments its own key.
//!
//! An iteration reads the key, then creates it with 0 if it is absent, or else swaps in value + 1.
//! The keys outlive a run, and the next run continues from the stored values.

use kv::Key;

use super::iteration::count_up;
use super::tally::repeat;
use super::{Cause, Failure, Iteration, SharedTally, Step, Success};
use crate::driver::Client;

/// Returns a connection's key. Connections are numbered from 0 across all nodes.
pub fn key_of(connection: usize) -> Key {
    Key::try_from(&*format!("key{connection}")).expect("a short name")
}

/// Runs until the future is dropped, and records the results in `row` of the tally.
pub async fn run(mut client: Client, key: Key, tally: SharedTally, row: usize) {
    repeat(tally, row, async || increment(&mut client, &key).await).await
}

/// Runs one iteration. No other client writes the key, so a lost race counts as a failure.
pub async fn increment(client: &mut Client, key: &Key) -> Iteration {
    match count_up(client, key, "0", next_value).await {
        Ok(Success::LostRace) => {
            let cause = Cause::Conflict { key: key.to_string() };
            Err(Failure { step: Step::Write, cause })
        }
        iteration => iteration,
    }
}

/// The next value of a decimal counter.
pub(super) fn next_value(stored: &str) -> Option<String> {
    let value: i64 = stored.parse().ok()?;
    value.checked_add(1).map(|next| next.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_decimal_integers_count_up() {
        assert_eq!(next_value("0").as_deref(), Some("1"));
        assert_eq!(next_value("-1").as_deref(), Some("0"));
        assert_eq!(next_value("9223372036854775807"), None);
        assert_eq!(next_value(""), None);
        assert_eq!(next_value("one"), None);
    }
}
