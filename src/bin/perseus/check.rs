//! `perseus check`: checks whether a Jepsen history is linearizable.

use std::error::Error;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use lab::jepsen;
use linearizability::{CheckError, End, History, IndexOrder, check_numbered};

use super::errors::bad_arguments;

const MAX_FILE_BYTES: u64 = 1 << 30;

fn read(file: &Path) -> Result<History, Box<dyn Error>> {
    let mut bytes = Vec::new();
    let file = File::open(file)?;
    // A pipe has no length, so reading is bounded too.
    if file.metadata()?.len() > MAX_FILE_BYTES
        || file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES
    {
        return Err("the file is larger than 1 GiB; split it by key".into());
    }
    let history = jepsen::read(&os::text::decode(&bytes)?)?;
    if !history.operations().iter().any(|it| matches!(it.end, End::Returned { .. })) {
        return Err("nothing to check: no operation completed with :ok".into());
    }
    Ok(history)
}

/// Checks the history in a file, and prints the verdict.
pub fn run(file: &Path) -> ExitCode {
    let history = match read(file) {
        Ok(history) => history,
        Err(error) => return bad_arguments(&format!("error: {}: {error}", file.display())),
    };
    match check_numbered(&history, IndexOrder::Global) {
        Ok(()) => {
            let (requests, keys) = (history.operations().len(), history.by_key().len());
            println!("linearizable: {requests} requests on {keys} keys");
            ExitCode::SUCCESS
        }
        Err(error @ CheckError::GaveUp { .. }) => {
            println!("undecided: {error}");
            ExitCode::from(3)
        }
        Err(error) => {
            println!("{error}");
            ExitCode::FAILURE
        }
    }
}
