//! The deadline that a client sets with `grpc-timeout`.

use std::time::Duration;

use etcd_proto::Error;
use futures::future::LocalBoxFuture;
use service::v3::decoding::malformed;
use tokio::time::{Instant, timeout_at};

/// A longer timeout is treated as no deadline, because the timer cannot represent every value.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

/// The time at which a call is cancelled. The default is no deadline.
#[derive(Clone, Copy, Default)]
pub struct Deadline(Option<Instant>);

impl Deadline {
    /// The deadline of a call that begins now and has this header.
    pub fn from_header(value: Option<&[u8]>) -> Result<Deadline, Error> {
        let Some(value) = value else { return Ok(Deadline::default()) };
        let why = "grpc-timeout must be a number followed by H, M, S, m, u or n";
        let timeout = parse(value).ok_or_else(|| malformed(why))?;
        Ok(Deadline((timeout <= MAX_TIMEOUT).then(|| Instant::now() + timeout)))
    }

    /// Runs `work` until the deadline. Then it drops `work`, as a client's cancellation would.
    pub async fn limit<T>(self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        match self.0 {
            Some(deadline) => {
                timeout_at(deadline, work).await.unwrap_or(Err(Error::DeadlineExceeded))
            }
            None => work.await,
        }
    }

    /// Extends `interrupt`, which resolves to the error that ends a stream, with this deadline.
    pub fn or(self, interrupt: LocalBoxFuture<'static, Error>) -> LocalBoxFuture<'static, Error> {
        let Some(deadline) = self.0 else { return interrupt };
        Box::pin(
            async move { timeout_at(deadline, interrupt).await.unwrap_or(Error::DeadlineExceeded) },
        )
    }
}

fn parse(value: &[u8]) -> Option<Duration> {
    let (unit, digits) = value.split_last()?;
    let digits = str::from_utf8(digits).ok().filter(|it| !it.starts_with('+'))?;
    let count: u64 = digits.parse().ok()?;
    Some(match unit {
        b'H' => Duration::from_secs(count.saturating_mul(3600)),
        b'M' => Duration::from_secs(count.saturating_mul(60)),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        b'n' => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_a_number_and_a_unit() {
        for text in ["1H", "60M", "3600S", "3600000m", "3600000000u", "3600000000000n"] {
            assert_eq!(parse(text.as_bytes()), Some(Duration::from_secs(3600)), "{text}");
        }
        for text in ["", "S", "1", "1s", "-1S", "+1S", "1.5S", "1 S", "99999999999999999999S"] {
            assert!(Deadline::from_header(Some(text.as_bytes())).is_err(), "{text}");
        }
        assert!(Deadline::from_header(Some(b"18446744073709551615H")).unwrap().0.is_none());
    }
}
