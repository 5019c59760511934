//! An open-loop load: requests arrive as a Poisson process, whether or not the server keeps up.

use std::time::{Duration, Instant};
use std::{iter, thread};

use rand::RngExt;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// The scheduled times of one connection's requests. Each is delivered when it is due.
pub type Arrivals = UnboundedReceiver<Instant>;

/// Spreads arrivals at random over `connections`, for `duration`. A thread paces them, because
/// Tokio's timers would round each up to a millisecond and so send them in batches.
pub fn start(per_second: f64, duration: Duration, connections: usize) -> Vec<Arrivals> {
    let (senders, receivers): (Vec<_>, Vec<_>) =
        (0..connections).map(|_| unbounded_channel()).unzip();
    thread::spawn(move || {
        let began = Instant::now();
        for offset in offsets(per_second, rand::rng()).take_while(|offset| *offset < duration) {
            thread::sleep(offset.saturating_sub(began.elapsed()));
            if senders[rand::random_range(0..connections)].send(began + offset).is_err() {
                return;
            }
        }
    });
    receivers
}

/// Times since the start, with exponentially distributed gaps.
fn offsets(per_second: f64, mut random: impl RngExt) -> impl Iterator<Item = Duration> {
    let mut seconds = 0.0;
    iter::repeat_with(move || {
        seconds -= (1.0 - random.random::<f64>()).ln() / per_second;
        Duration::from_secs_f64(seconds)
    })
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    #[test]
    fn gaps_are_exponential_with_the_given_rate() {
        let times = Vec::from_iter(offsets(1000.0, SmallRng::seed_from_u64(1)).take(10_000));
        assert!((9.5..10.5).contains(&times[9_999].as_secs_f64()));
        // A share of 1/e exceeds the mean.
        let long = times.windows(2).filter(|pair| pair[1] - pair[0] > Duration::from_millis(1));
        assert!((3_450..3_900).contains(&long.count()));
    }
}
