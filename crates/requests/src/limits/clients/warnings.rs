//! Log lines about clients that meet a limit, at a bounded rate.

use std::fmt::Arguments;
use std::sync::{LazyLock, Mutex};

use util::lock;

use crate::RepeatedWarning;

static WARNINGS: LazyLock<Mutex<RepeatedWarning>> = LazyLock::new(Mutex::default);

pub fn warn(line: Arguments<'_>) {
    lock(&WARNINGS).say(&line);
}
