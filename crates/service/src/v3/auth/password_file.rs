//! The file that holds root's initial password.

use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The size limit of the file, which is far more than a password with its line ends needs.
const MAX_FILE_BYTES: u64 = 4096;

/// The contents of `--root-password-file`.
pub struct PasswordFile {
    text: String,
    /// The text with its byte order mark, if it is UTF-8.
    verbatim: Option<String>,
}

impl PasswordFile {
    pub(crate) fn read(path: &Path) -> Result<PasswordFile, String> {
        let name = path.display();
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
            .map_err(|error| format!("{name}: {error}"))?;
        if bytes.len() as u64 > MAX_FILE_BYTES {
            return Err(format!("{name} is too large; it must hold only the password"));
        }
        let text = os::text::decode(&bytes).map_err(|error| format!("{name}: {error}"))?.into();
        let file = PasswordFile { text, verbatim: String::from_utf8(bytes).ok() };
        if file.password().is_empty() { Err(format!("{name} is empty")) } else { Ok(file) }
    }

    /// The password, without a byte order mark or line ends.
    pub fn password(&self) -> &str {
        config::secret_text(&self.text)
    }

    /// Returns the password in two forms: cleaned, and as release 0.6.0 read it, with any carriage
    /// return and byte order mark left in.
    pub fn readings(&self) -> [&str; 2] {
        [self.password(), self.verbatim.as_ref().unwrap_or(&self.text).trim_end_matches('\n')]
    }
}
