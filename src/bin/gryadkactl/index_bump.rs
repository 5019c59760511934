//! The `--bump-index` option of `restore` and `recover`.

use gryadka::kv::DEFAULT_INDEX_BUMP;
use structopt::StructOpt;

/// Indices cannot be lowered again, so a typo must not use up their range.
const MAX_BUMP: u64 = 100 * DEFAULT_INDEX_BUMP;

#[derive(StructOpt)]
pub struct IndexBump {
    /// Continue indices N above the highest known one. N must exceed the number of lost writes;
    /// with 0, indices may be reused (default: 1000000000)
    #[structopt(long, value_name = "N", parse(try_from_str = parse))]
    bump_index: Option<u64>,
}

impl IndexBump {
    pub fn get(&self) -> u64 {
        self.bump_index.unwrap_or(DEFAULT_INDEX_BUMP)
    }
}

fn parse(text: &str) -> Result<u64, String> {
    let bump = text.parse().ok().filter(|bump| *bump <= MAX_BUMP);
    bump.ok_or_else(|| format!("expected a whole number from 0 to {MAX_BUMP}"))
}
