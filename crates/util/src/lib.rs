//! Helpers that several gryadka crates share: `lock` for mutexes, `Throttle` for recurring
//! warnings, and `spawn_background` for tasks. Each has its own file. They are internal to gryadka.

mod background;
mod lock;
mod throttle;

pub use {background::spawn_background, lock::lock, throttle::Throttle};
