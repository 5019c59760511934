//! The options that the commands on v3 keys share, and how those commands run.

use std::ffi::OsStr;

use bytes::Bytes;
use cli::{ClusterHandle, KeyError, KeyFormat, V3Keys, boxed};
use structopt::StructOpt;

use super::keys::{Target, run_with_hint};
use crate::connection::variables::Effect;

#[derive(StructOpt)]
pub struct Options {
    #[structopt(flatten)]
    pub target: Target,
    /// Output format (default: simple)
    #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
    #[structopt(possible_values = &["simple", "json"])]
    pub write: Option<KeyFormat>,
}

pub fn bytes(argument: &OsStr) -> Bytes {
    Bytes::copy_from_slice(argument.as_encoded_bytes())
}

// The messages that are printed if Ctrl-C interrupts a read or a write.
pub const READING: &str = "interrupted";
pub const WRITING: &str = "interrupted; the outcome is unknown";

impl Options {
    /// Runs a command, and exits. `interrupted` is the message for Ctrl-C.
    pub fn run(
        self,
        effect: Effect,
        interrupted: &str,
        command: impl AsyncFnOnce(V3Keys) -> Result<(), KeyError>,
    ) -> ! {
        let format = self.write.unwrap_or(KeyFormat::Simple);
        let run =
            async |cluster: &ClusterHandle| command(boxed::v3_keys(cluster, format).await?).await;
        let hint = async |cluster: &ClusterHandle, key: &str| boxed::hint_at_v2(cluster, key).await;
        run_with_hint(&self.target, effect, run, hint, interrupted)
    }
}
