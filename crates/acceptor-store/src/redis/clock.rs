//! Reads a Redis server's wall clock from time to time.

use std::time::{Duration, Instant, UNIX_EPOCH};

use redis::{Connection, RedisResult};

const INTERVAL: Duration = Duration::from_secs(1);

/// A callback for the server's Unix time in milliseconds, and the moment it was requested.
pub type OnReading = Box<dyn Fn(i64, Instant) + Send + Sync>;

#[derive(Default)]
pub struct ServerClock {
    pub on_reading: Option<OnReading>,
    requested: Option<Instant>,
    is_rejected: bool,
}

impl ServerClock {
    /// Reads the server's clock if a reading is due. After an error, drop the connection.
    pub fn read_if_due(&mut self, connection: &mut Connection) -> RedisResult<()> {
        let Some(on_reading) = &self.on_reading else { return Ok(()) };
        if self.requested.is_some_and(|at| at.elapsed() < INTERVAL) {
            return Ok(());
        }
        let requested = *self.requested.insert(Instant::now());
        if !self.is_rejected {
            match redis::cmd("TIME").query::<(u32, u32)>(connection) {
                Ok((seconds, micros)) => {
                    on_reading(i64::from(seconds) * 1000 + i64::from(micros) / 1000, requested);
                    return Ok(());
                }
                Err(error) if matches!(error.code(), Some("NOPERM" | "ERR")) => {
                    log::warn!(
                        "a Redis acceptor rejects TIME, so this node's clock stands in for its \
                         clock: {error}"
                    );
                    self.is_rejected = true;
                }
                Err(error) if error.code().is_some() => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        on_reading(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64, requested);
        Ok(())
    }
}
