//! Counts of what seeds exercised.

use std::fmt::{self, Display, Formatter};
use std::ops::AddAssign;

/// The longest of some times, and the seed that had it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Slowest {
    /// The time.
    pub milliseconds: u64,
    /// The seed.
    pub seed: u64,
}

impl AddAssign for Slowest {
    fn add_assign(&mut self, other: Slowest) {
        *self = other.max(*self);
    }
}

impl Display for Slowest {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{} ms in seed {}:", self.milliseconds, self.seed))
    }
}

/// Declares `Statistics`, a struct of counts that are added up and printed. The fields after a
/// semicolon are [`Slowest`] times.
#[macro_export]
macro_rules! statistics {
    ($($(#[$doc:meta])* $name:ident),* $(,)? $(; $(#[$time_doc:meta])* $time:ident)*) => {
        /// Counts of what happened in one seed or in many.
        #[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
        pub struct Statistics {
            $($(#[$doc])* pub $name: u64,)*
            $($(#[$time_doc])* pub $time: $crate::Slowest,)*
        }

        impl std::ops::AddAssign for Statistics {
            fn add_assign(&mut self, other: Statistics) {
                $(self.$name += other.$name;)*
                $(self.$time += other.$time;)*
            }
        }

        impl std::fmt::Display for Statistics {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                $(writeln!(f, "{:>12} {}", self.$name, stringify!($name))?;)*
                $(writeln!(f, "{:>12} {}", self.$time, stringify!($time))?;)*
                Ok(())
            }
        }
    };
}
