//! The requests that each client of a suite (a test run of puts and gets) sends, and their order.

use std::str::FromStr;

use rand::RngExt;
use rand::rngs::SmallRng;

/// A client's pattern of requests. N is `SuitePlan::requests`, the count per client and round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "kebab-case")]
pub enum Workload {
    /// First N puts of random keys, then N gets of random keys among those.
    #[display("puts, then gets")]
    PutsThenGets,
    /// N puts of random keys.
    Put,
    /// N gets of random keys, all of which are preloaded.
    Get,
    /// N pairs of a put and then a get of the same random key.
    PutThenGet,
    /// N requests, each randomly a put or a get of a random key. All keys are preloaded.
    #[display("mix {}:{}", _0.puts, _0.gets)]
    Mix(Ratio),
}

/// The ratio of puts to gets. At least one of the two is positive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ratio {
    puts: u32,
    gets: u32,
}

/// The error for a text that is not a workload or not a ratio.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadWorkload {
    /// An unknown workload name.
    #[error("there is no type \"{0}\"; choose put, get, put-then-get or mix")]
    Type(String),
    /// An invalid ratio.
    #[error("\"{0}\" is not PUTS:GETS; write two numbers up to 1000, as 35:65")]
    Ratio(String),
}

impl Workload {
    /// How many requests a client makes when N is `count`.
    pub fn requests(self, count: usize) -> usize {
        match self {
            Workload::PutsThenGets | Workload::PutThenGet => 2 * count,
            Workload::Put | Workload::Get | Workload::Mix(_) => count,
        }
    }

    /// Whether every key is written once before the clients start.
    pub(crate) fn needs_keys(self) -> bool {
        match self {
            Workload::Get | Workload::Mix(_) => true,
            Workload::PutsThenGets | Workload::Put | Workload::PutThenGet => false,
        }
    }
}

impl FromStr for Workload {
    type Err = BadWorkload;

    fn from_str(text: &str) -> Result<Workload, BadWorkload> {
        match text {
            "put" => Ok(Workload::Put),
            "get" => Ok(Workload::Get),
            "put-then-get" => Ok(Workload::PutThenGet),
            "mix" => Ok(Workload::Mix(Ratio::default())),
            unknown => Err(BadWorkload::Type(unknown.to_owned())),
        }
    }
}

impl Ratio {
    const MAX: u32 = 1000;

    /// Whether the next request is a put.
    pub(super) fn is_put(self, random: &mut SmallRng) -> bool {
        random.random_ratio(self.puts, self.puts + self.gets)
    }
}

impl Default for Ratio {
    /// The upstream project's ratio, 35:65.
    fn default() -> Ratio {
        Ratio { puts: 35, gets: 65 }
    }
}

impl FromStr for Ratio {
    type Err = BadWorkload;

    fn from_str(text: &str) -> Result<Ratio, BadWorkload> {
        let number = |text: &str| text.parse().ok().filter(|number| *number <= Ratio::MAX);
        let parse = |(puts, gets)| Some(Ratio { puts: number(puts)?, gets: number(gets)? });
        let ratio = text.split_once(':').and_then(parse).filter(|it| it.puts + it.gets > 0);
        ratio.ok_or_else(|| BadWorkload::Ratio(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn a_ratio_is_two_numbers() {
        assert_eq!("35:65".parse(), Ok(Ratio::default()));
        assert_eq!("0:1".parse(), Ok(Ratio { puts: 0, gets: 1 }));
        for text in ["", "1", "0:0", "-1:2", "1:1001", "1:2:3", "a:b"] {
            assert_eq!(text.parse::<Ratio>(), Err(BadWorkload::Ratio(text.to_owned())));
        }
    }

    #[test]
    fn a_mix_keeps_its_ratio() {
        let mut random = SmallRng::seed_from_u64(1);
        for (text, at_least, at_most) in [("0:1", 0, 0), ("1:0", 1000, 1000), ("1:3", 200, 300)] {
            let ratio: Ratio = text.parse().unwrap();
            let puts = (0..1000).filter(|_| ratio.is_put(&mut random)).count();
            assert!((at_least..=at_most).contains(&puts), "{text}: {puts}");
        }
    }
}
