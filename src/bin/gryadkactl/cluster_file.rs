//! The option that names the cluster file.

use std::path::PathBuf;

use gryadka::process::input_path;
use structopt::StructOpt;

// The `--cluster` option of commands that need the cluster file. A doc comment here would replace
// those commands' descriptions in `--help`.
#[derive(StructOpt)]
pub struct ClusterFile {
    /// The cluster file
    #[structopt(
        long = "cluster",
        env = "GRYADKA_CLUSTER",
        value_name = "CLUSTER.json",
        parse(from_os_str = input_path)
    )]
    pub path: PathBuf,
}
