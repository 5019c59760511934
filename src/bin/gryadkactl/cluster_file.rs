//! The option that names the cluster file.

use std::path::PathBuf;

use gryadka::process::input_path;
use structopt::StructOpt;

// Which cluster, wherever a command needs its file. What begins with three slashes here
// would replace what the commands say of themselves.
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
