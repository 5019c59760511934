//! Backups: all keys of a running cluster in a file, and back.

mod directories;
mod input;
mod listed;
mod plan;
mod writes;

use std::cell::{Cell, RefCell};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use indicatif::{ProgressBar, ProgressStyle};
use tempfile::NamedTempFile;

use self::input::{bad, open};
pub use self::listed::back_up_listed;
use self::plan::Plan;
pub use self::writes::{Merge, how_to_go_on};
use self::writes::{RETRY_AFTER, TIMEOUT, is_misfit, retrying, stopped};
use super::output::say;
use super::upgrade::raise_index_floor;
use super::{ControlError, require_one_cluster};
use crate::backup::Origin;
use crate::client::{
    ClusterPin, Connection, Endpoint, Entry, Operator, OperatorError, Retries, Written,
};
use crate::kv::DEFAULT_INDEX_BUMP;
use crate::store::sync_directory;

/// How long a cluster that was just started may take to serve.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// How many keys are written at once.
const WRITERS: usize = 32;

/// A compressed file that gets its name only once it is whole and was read again.
struct Unfinished {
    path: PathBuf,
    file: zstd::Encoder<'static, NamedTempFile>,
}

impl Unfinished {
    fn new(path: &Path) -> Result<Self, ControlError> {
        // A link stays, and what it leads to is replaced.
        let path = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
        check_is_file(&path)?;
        let directory = path.parent().filter(|it| !it.as_os_str().is_empty());
        // Whoever finds one knows what it was to be.
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let file = tempfile::Builder::new()
            .prefix(&format!(".{name}."))
            .suffix(".unfinished")
            .tempfile_in(directory.unwrap_or(Path::new(".")));
        let file = file.and_then(|file| zstd::Encoder::new(file, 0));
        let file = file.map_err(unwritten(&path))?;
        Ok(Unfinished { path, file })
    }

    /// Tells how many keys it has.
    fn finish(self) -> Result<u64, ControlError> {
        let failed = unwritten(&self.path);
        let file = self.file.finish().map_err(&failed)?;
        file.as_file().sync_all().map_err(&failed)?;
        let keys = verify(file.path())?;
        file.persist(&self.path).map_err(|error| failed(error.error))?;
        sync_directory(self.path.parent().unwrap_or(Path::new("."))).map_err(&failed)?;
        Ok(keys)
    }
}

/// An error when there is something else than a file.
fn check_is_file(path: &Path) -> Result<(), ControlError> {
    match path.exists() && !path.is_file() {
        true => Err(ControlError::Arguments(format!("{}: is no file", path.display()))),
        false => Ok(()),
    }
}

fn unwritten(path: &Path) -> impl Fn(io::Error) -> ControlError {
    move |error| ControlError::NotNow(format!("{}: {error}", path.display()))
}

/// Saves all keys to a file, from the first of these admin listeners that tells them. Tells
/// how many keys there are.
pub async fn back_up(admins: &[String], path: &Path) -> Result<u64, ControlError> {
    let progress = ProgressBar::new_spinner()
        .with_style(ProgressStyle::with_template("{spinner} {bytes} {elapsed}").expect("sound"));
    let mut last = ControlError::Arguments(
        "the cluster file has no admin listener; add one, or use --etcd HOST:PORT".into(),
    );
    let pin = require_one_cluster(admins).await?;
    for admin in admins {
        let mut backup = Unfinished::new(path)?;
        let admin = Operator::new(admin).with_pin(&pin);
        if let Err(error) = admin.cluster_id(TIMEOUT).await {
            last = error.into();
            continue;
        }
        let mut is_kept = Ok(());
        let take = |bytes: &[u8]| {
            progress.inc(bytes.len() as u64);
            backup.file.write_all(bytes).map_err(|error| {
                is_kept = Err(unwritten(path)(error));
                io::ErrorKind::Other.into()
            })
        };
        let sent = admin.download("/backup", TIMEOUT, take).await;
        // Another node would not help.
        is_kept?;
        match sent {
            // An answer that broke off may seem to have ended.
            Ok(()) => match backup.finish() {
                Ok(keys) => {
                    progress.finish_and_clear();
                    return Ok(keys);
                }
                Err(error) => last = error,
            },
            Err(error) => last = error.into(),
        }
    }
    Err(last)
}

/// Reads a backup to its end. Tells how many keys it has.
pub fn verify(path: &Path) -> Result<u64, ControlError> {
    let mut reader = open(path, false)?;
    while reader.next_item().map_err(bad(path))?.is_some() {}
    Ok(reader.keys())
}

/// Writes all keys of a backup to a cluster, which must be empty unless it says what
/// becomes of keys that are there. Nothing is written when the backup is damaged. With
/// `are_lines` the file has keys alone, without checksums. Tells how many were written; an
/// error when the cluster cannot have some, which are printed.
pub async fn restore(
    path: &Path,
    are_lines: bool,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
) -> Result<u64, ControlError> {
    restore_with_bump(path, are_lines, endpoints, merge, DEFAULT_INDEX_BUMP).await
}

/// As [`restore`]. Indices continue `bump` above the highest of the backup; 0 leaves them alone.
pub async fn restore_with_bump(
    path: &Path,
    are_lines: bool,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
    bump: u64,
) -> Result<u64, ControlError> {
    // It is read more than once.
    check_is_file(path)?;
    let mut plan = Plan::read(path, are_lines)?;
    let pin = require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    if merge.is_none() {
        check_empty(endpoints, &pin).await?;
    }
    plan.fit(endpoints, &pin).await?;
    let connection = || connect(endpoints, 0).with_pin(&pin);
    directories::check(&mut connection(), &mut plan).await?;
    let origin = &plan.origin;
    // The same cluster needs it too: its data directories may have been put back.
    if bump > 0 && (origin.cluster_id.is_some() || origin.highest_index > 0) {
        let floor = origin.highest_index.saturating_add(bump);
        raise_index_floor(endpoints, &pin, floor, is_same_cluster(origin, endpoints).await).await?;
    }
    directories::create(&mut connection(), &plan, merge).await?;
    let reader = RefCell::new(open(path, are_lines)?);
    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} keys, {eta} left");
    let progress = ProgressBar::new(plan.keys).with_style(style.expect("sound"));
    let skipped = Cell::new(0);
    let writers = (0..WRITERS).map(async |number: usize| {
        let mut connection = connect(endpoints, number).with_pin(&pin);
        let mut written = 0;
        loop {
            let next = reader.borrow_mut().next_item().map_err(bad(path))?;
            let Some(item) = next else { return Ok::<u64, ControlError>(written) };
            let (key, Some(value)) = (item.key.as_str(), &item.value) else { continue };
            let write = async || match (merge == Some(Merge::Replace), plan.ttl_of(&item)) {
                (true, None) => connection.set(key, value).await,
                (true, Some(ttl)) => connection.set_with_ttl(key, value, ttl).await,
                (false, None) => connection.create(key, value).await,
                (false, Some(ttl)) => connection.create_with_ttl(key, value, ttl).await,
            };
            let done = retrying(write).await;
            let misfit = match done {
                Ok(Written::Done { .. }) => {
                    written += 1;
                    None
                }
                Ok(Written::Conflict(_) | Written::NotFound { .. }) => {
                    let there = connection.get(key).await.err().filter(is_misfit);
                    if there.is_none() && merge.is_none() {
                        let why = format!("another client wrote {key:?} during the restore");
                        return Err(ControlError::Refused(why));
                    }
                    there
                }
                Err(error) if is_misfit(&error) => Some(error),
                Err(error) => return Err(stopped(key, &error, merge)),
            };
            if let Some(error) = misfit {
                progress.suspend(|| say(&format!("skipped {key:?}: {error}")));
                skipped.set(skipped.get() + 1);
            }
            progress.inc(1);
        }
    });
    let written = try_join_all(writers).await?;
    progress.finish_and_clear();
    directories::reapply_ttls(&mut connection(), &plan, merge).await?;
    match skipped.get() {
        0 => Ok(written.into_iter().sum()),
        skipped => {
            let why = format!("{skipped} keys were not restored: the cluster rejected them");
            Err(ControlError::NotNow(why))
        }
    }
}

/// Whether the backup was taken from the target cluster.
async fn is_same_cluster(origin: &Origin, endpoints: &[Endpoint]) -> bool {
    let Some(source) = &origin.cluster_id else { return false };
    for endpoint in endpoints {
        if let Ok(Some(target)) = Operator::new(endpoint.url()).cluster_id(START_TIMEOUT).await {
            return target == *source;
        }
    }
    false
}

/// The writers begin at the nodes in turn, and go on at another one when theirs is gone.
fn connect(endpoints: &[Endpoint], number: usize) -> Connection {
    let first = number % endpoints.len();
    let retries = Retries { tries: u32::MAX, within: TIMEOUT };
    let connection = Connection::new(endpoints[first].url(), Duration::from_secs(5));
    let others = endpoints.iter().cycle().skip(first + 1).take(endpoints.len() - 1);
    others.fold(connection.with_retries(Some(retries)), |connection, other| {
        connection.with_other(other.url())
    })
}

async fn check_empty(endpoints: &[Endpoint], pin: &ClusterPin) -> Result<(), ControlError> {
    let mut all = "/v2/keys/?recursive=true&hidden=true&quorum=true&limit=1";
    let (began, mut tries) = (Instant::now(), 0);
    let has_keys = loop {
        let node = &endpoints[tries % endpoints.len()];
        tries += 1;
        let is_last = tries >= endpoints.len() && began.elapsed() >= START_TIMEOUT;
        match Operator::new(node.url()).with_pin(pin).get(all, TIMEOUT).await {
            Ok(answer) => {
                let Ok(entries) = Entry::from_listing(&answer["node"]) else { break true };
                // Deleted keys leave their directories behind, which do not count.
                let has_keys = entries.iter().any(|it| !it.is_directory || it.ttl.is_some());
                match all.strip_suffix("&limit=1") {
                    Some(unlimited) if !has_keys && !entries.is_empty() => all = unlimited,
                    Some(_) | None => break has_keys,
                }
            }
            // More than a listing holds.
            Err(OperatorError::Refused { status: 413 | 507, .. }) => break true,
            Err(error @ OperatorError::Refused { status: 400..429, .. }) => {
                return Err(error.into());
            }
            Err(error) if is_last => return Err(error.into()),
            Err(_) => tokio::time::sleep(RETRY_AFTER).await,
        }
    };
    match has_keys {
        false => Ok(()),
        true => Err(ControlError::Refused(
            "the cluster is not empty; to handle existing keys, pass --merge keep or --merge \
             replace"
                .into(),
        )),
    }
}
