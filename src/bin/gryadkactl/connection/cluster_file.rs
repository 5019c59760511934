//! The option that names the cluster file, for commands that cannot work with addresses alone.

use std::path::PathBuf;

use cli::Timeouts;
use config::EXIT_BAD_CONFIG;
use gryadka::process::{fail, input_path};
use structopt::StructOpt;

use super::credentials::path_variable;
use super::variables::{Effect, OUR_CLUSTER, addresses_in, require_agreement};

// A doc comment here would replace the commands' descriptions in `--help`.
#[derive(StructOpt)]
pub struct ClusterFile {
    #[structopt(
        long,
        help = "The cluster file [env: GRYADKA_CLUSTER=]",
        value_name = "CLUSTER.json",
        parse(from_os_str = input_path)
    )]
    cluster: Option<PathBuf>,
}

impl ClusterFile {
    /// Returns the file's path. Exits if nothing names one, or if the variables disagree.
    pub fn choose(&self, effect: Effect) -> PathBuf {
        let Some(file) = self.cluster.clone().or_else(|| path_variable(OUR_CLUSTER)) else {
            let missing =
                "no nodes; give --cluster CLUSTER.json or set GRYADKA_CLUSTER (see --help)";
            fail(EXIT_BAD_CONFIG, missing)
        };
        require_agreement(self.source(), || addresses_in(&file), effect, Timeouts::default().dial);
        file
    }

    /// The option or variable that names the file.
    pub fn source(&self) -> &'static str {
        if self.cluster.is_some() { "--cluster" } else { OUR_CLUSTER }
    }
}
