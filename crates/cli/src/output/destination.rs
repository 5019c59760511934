//! Guards the output files of commands against mistyped paths: an existing file is overwritten only
//! by a file of the same kind. `-` is standard output.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::Path;

use serde_json::Value;

use crate::error::ControlError;

/// How much of a file is inspected: enough for a configuration file or a first compressed block.
const START_BYTES: u64 = 1 << 20;

/// The kinds of file that the tools write.
#[derive(Clone, Copy, Debug)]
pub enum FileKind {
    /// The output of `gryadkactl backup`.
    Backup,
    /// The output of `gryadkactl export-etcd`.
    EtcdSnapshot,
    /// The output of `gryadkactl deploy`.
    Deployment,
    /// An SVG image.
    Plot,
    /// The JSON of `gryadka-bench` or `perseus experiment`.
    Results,
}

/// Whether a path stands for standard input or standard output.
pub fn is_stream(path: &Path) -> bool {
    path.as_os_str() == "-"
}

impl FileKind {
    /// Fails if writing to `path` would destroy a file of another kind.
    pub fn check(self, path: &Path) -> Result<(), ControlError> {
        if is_stream(path) || !path.is_file() {
            return Ok(());
        }
        let mut start = Vec::new();
        let why = match File::open(path).and_then(|it| it.take(START_BYTES).read_to_end(&mut start))
        {
            Ok(_) if start.trim_ascii().is_empty() || self.matches(&start) => return Ok(()),
            Ok(_) => format!("is not {}", self.name()),
            Err(error) => format!("cannot be read ({error})"),
        };
        Err(ControlError::Arguments(format!(
            "{} exists and {why}, so it is not overwritten; choose another name",
            path.display()
        )))
    }

    /// Opens the destination for writing. Fails if it holds a file of another kind.
    pub fn create(self, path: &Path) -> Result<Box<dyn Write>, ControlError> {
        self.check(path)?;
        if is_stream(path) {
            return Ok(Box::new(io::stdout()));
        }
        match File::create(path) {
            Ok(file) => Ok(Box::new(file)),
            Err(error) => Err(ControlError::Arguments(format!("{}: {error}", path.display()))),
        }
    }

    /// Calls `save` to write a binary file. Standard output is staged in a temporary file, so that
    /// nothing is sent before it is complete and verified.
    pub async fn save<T>(
        self,
        path: &Path,
        save: impl AsyncFnOnce(&Path) -> Result<T, ControlError>,
    ) -> Result<T, ControlError> {
        self.check(path)?;
        if !is_stream(path) {
            return save(path).await;
        }
        if io::stdout().is_terminal() {
            let why = format!(
                "{} is not written to a terminal; name a file, or redirect it",
                self.name()
            );
            return Err(ControlError::Arguments(why));
        }
        let failed =
            |what: &str, error: io::Error| ControlError::NotNow(format!("{what}: {error}"));
        let directory = tempfile::tempdir().map_err(|error| failed("$TMPDIR", error))?;
        let staged = directory.path().join("output");
        let saved = save(&staged).await;
        // Send the file even after an error: a backup of a busy etcd fails, but is still usable.
        if saved.is_ok() || staged.exists() {
            let mut file = File::open(&staged).map_err(|error| failed("$TMPDIR", error))?;
            drop(directory);
            // Copy on another thread, so that a blocking pipe does not delay Ctrl-C.
            let copy =
                move || io::copy(&mut file, &mut io::stdout()).and_then(|_| io::stdout().flush());
            let copied = tokio::task::spawn_blocking(copy).await.expect("copying does not panic");
            copied.map_err(|error| failed("the output cannot be written", error))?;
        }
        saved
    }

    fn name(self) -> &'static str {
        match self {
            FileKind::Backup => "a backup",
            FileKind::EtcdSnapshot => "an etcd snapshot",
            FileKind::Deployment => "a deployment file",
            FileKind::Plot => "an SVG image",
            FileKind::Results => "a file of results",
        }
    }

    fn matches(self, start: &[u8]) -> bool {
        match self {
            FileKind::Backup => {
                let mut unpacked = [0; 16];
                let unpack =
                    zstd::Decoder::new(start).and_then(|mut it| it.read_exact(&mut unpacked));
                starts_with_any(if unpack.is_ok() { &unpacked } else { start }, &[r#"{"backup":"#])
            }
            FileKind::EtcdSnapshot => backup::etcd::is_snapshot(start),
            FileKind::Deployment => match serde_json::from_slice::<Value>(start) {
                Ok(file) => file.get("actors").or(file.get("quorum")).is_some(),
                // Invalid JSON counts too, so that deploying again can overwrite a bad edit.
                Err(_) => String::from_utf8_lossy(start).contains(r#""actors""#),
            },
            FileKind::Plot => {
                starts_with_any(start, &["<svg", "<?xml"])
                    && String::from_utf8_lossy(start).contains("<svg")
            }
            FileKind::Results => starts_with_any(
                start,
                &["[]", r#"[{"metric":"#, r#"{"points":"#, r#"{"subject":"#, r#"{"began":"#],
            ),
        }
    }
}

/// Whether `text`, with all whitespace removed, starts with one of the prefixes.
fn starts_with_any(text: &[u8], prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| {
        let text = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace());
        text.take(prefix.len()).eq(prefix.bytes())
    })
}
