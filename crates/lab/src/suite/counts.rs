//! Counts requests by outcome. The report names each count as the upstream test suite does.

use super::{RequestKind, RequestOutcome, Sample};

/// The number of requests with each outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Puts that succeeded.
    pub put_succeed: u64,
    /// Puts with an unknown outcome.
    pub put_unknown_error: u64,
    /// Puts that reached no node.
    pub put_connection_error: u64,
    /// Puts that used up their attempts, with at least one rejection.
    pub put_failed_after_many_attempts: u64,
    /// Gets that returned a value.
    pub get_succeed: u64,
    /// Gets that found the key absent.
    pub get_key_doesnt_exist: u64,
    /// Gets with an unusable response.
    pub get_unknown_error: u64,
    /// Gets that reached no node.
    pub get_connection_error: u64,
    /// Gets that used up their attempts, with at least one rejection.
    pub get_failed_after_many_attempts: u64,
}

impl Counts {
    /// Counts the requests by kind and outcome.
    pub fn of(samples: &[Sample]) -> Counts {
        let mut counts = Counts::default();
        samples.iter().for_each(|sample| *counts.place_of(sample) += 1);
        counts
    }

    fn place_of(&mut self, sample: &Sample) -> &mut u64 {
        match (sample.asked, sample.ending) {
            (RequestKind::Put, RequestOutcome::Succeeded) => &mut self.put_succeed,
            // A put never finds its key absent, so such a response counts as unknown.
            (RequestKind::Put, RequestOutcome::Absent | RequestOutcome::UnknownError) => {
                &mut self.put_unknown_error
            }
            (RequestKind::Put, RequestOutcome::ConnectionError) => &mut self.put_connection_error,
            (RequestKind::Put, RequestOutcome::FailedAfterManyAttempts) => {
                &mut self.put_failed_after_many_attempts
            }
            (RequestKind::Get, RequestOutcome::Succeeded) => &mut self.get_succeed,
            (RequestKind::Get, RequestOutcome::Absent) => &mut self.get_key_doesnt_exist,
            (RequestKind::Get, RequestOutcome::UnknownError) => &mut self.get_unknown_error,
            (RequestKind::Get, RequestOutcome::ConnectionError) => &mut self.get_connection_error,
            (RequestKind::Get, RequestOutcome::FailedAfterManyAttempts) => {
                &mut self.get_failed_after_many_attempts
            }
        }
    }

    /// The number of successful puts, plus the gets that returned a value.
    pub(crate) fn succeeded(&self) -> u64 {
        self.put_succeed + self.get_succeed
    }

    /// Returns the counts with the upstream names, in the upstream order. `correct` adds the number
    /// of correct gets, which is known only at the end of a run.
    pub(crate) fn named(&self, correct: Option<u64>) -> Vec<(&'static str, u64)> {
        let mut named = vec![
            ("put_succeed_cnt", self.put_succeed),
            ("put_unknown_error_cnt", self.put_unknown_error),
            ("put_connection_error_cnt", self.put_connection_error),
            ("put_failed_after_many_attempts_cnt", self.put_failed_after_many_attempts),
            ("get_succeed_cnt", self.get_succeed),
        ];
        named.extend(correct.map(|correct| ("get_succeed_and_correct_cnt", correct)));
        named.extend([
            ("get_key_doesnt_exist_cnt", self.get_key_doesnt_exist),
            ("get_unknown_error_cnt", self.get_unknown_error),
            ("get_connection_error_cnt", self.get_connection_error),
            ("get_failed_after_many_attempts_cnt", self.get_failed_after_many_attempts),
        ]);
        named
    }
}
