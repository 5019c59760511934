//! The options that choose where revisions continue after a restore, an import or a recovery.

use gryadka::recovery::parse_index_bump;
use kv::floor::Bump;
use structopt::StructOpt;

#[derive(StructOpt)]
pub struct BumpOptions {
    /// Skip at least N indices and revisions, even if the clock requires fewer; with 0, nothing is
    /// skipped and fencing tokens may be reused
    #[structopt(long, value_name = "N", parse(try_from_str = parse_index_bump))]
    bump_index: Option<u64>,
    /// Skip exactly N, so that they can stay within 32 bits; fencing tokens are reused unless N
    /// exceeds the number of later writes
    #[structopt(long, value_name = "N", conflicts_with = "bump-index")]
    #[structopt(parse(try_from_str = parse_index_bump))]
    exact_bump: Option<u64>,
}

impl BumpOptions {
    pub fn given(&self) -> Option<Bump> {
        self.exact_bump.map(Bump::Exactly).or(self.bump_index.map(Bump::AtLeast))
    }
}
