//! Logs rate-limited warnings about clients that reach a limit.

use std::fmt::Arguments;
use std::sync::{LazyLock, Mutex};

use os::lock;

use crate::RepeatedWarning;

static WARNINGS: LazyLock<Mutex<RepeatedWarning>> = LazyLock::new(Mutex::default);

pub fn warn(line: Arguments<'_>) {
    lock(&WARNINGS).say(&line);
}
