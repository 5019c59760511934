//! The retry policy for mutations with an unknown outcome.

use std::time::Duration;

/// How often and how long a mutation is tried until its outcome is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retries {
    /// The maximum number of attempts, including the first.
    pub tries: u32,
    /// No attempt starts later than this after the first one.
    pub within: Duration,
}

impl Default for Retries {
    fn default() -> Self {
        Retries { tries: 12, within: Duration::from_secs(10) }
    }
}

impl Retries {
    const FIRST_PAUSE: Duration = Duration::from_millis(20);
    const LONGEST_PAUSE: Duration = Duration::from_millis(500);

    /// The pause after attempt number `tried`, counted from 1.
    pub(super) fn pause(tried: u32) -> Duration {
        Self::LONGEST_PAUSE.min(Self::FIRST_PAUSE * 2_u32.pow(tried.min(10) - 1))
    }
}

/// Generates the request IDs of one connection: a random prefix and a counter.
#[derive(Debug)]
pub(super) struct RequestIds {
    name: String,
    last: u64,
}

impl RequestIds {
    pub(super) fn new() -> Self {
        RequestIds { name: format!("{:016x}", rand::random::<u64>()), last: 0 }
    }

    /// The `Idempotency-Key` of the next request.
    pub(super) fn next(&mut self) -> String {
        self.last += 1;
        format!("{}:{}", self.name, self.last)
    }
}

#[cfg(test)]
mod tests {
    use kv::RequestId;

    use super::*;

    #[test]
    fn pauses_grow_and_are_bounded() {
        let pauses: Vec<u128> =
            [1, 2, 3, 6, 100].iter().map(|tried| Retries::pause(*tried).as_millis()).collect();
        assert_eq!(pauses, [20, 40, 80, 500, 500]);
    }

    #[test]
    fn requests_are_numbered_upwards_under_one_name() {
        let (mut numbering, mut other) = (RequestIds::new(), RequestIds::new());
        let ids = [numbering.next(), numbering.next(), other.next()];
        let ids = ids.map(|id| RequestId::try_from(id.as_str()).unwrap());
        let numbers = ids.each_ref().map(|id| id.client_and_number().unwrap().1);
        assert_eq!(numbers, [1, 2, 1]);
        assert!(ids[0].client() == ids[1].client() && ids[0].client() != ids[2].client());
    }
}
