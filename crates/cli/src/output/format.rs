//! The output formats that a user can choose.

use std::str::FromStr;

/// An output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    /// A human-readable table.
    Table,
    /// Machine-readable JSON.
    Json,
}

/// The error for an unknown format name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no format \"{0}\"; choose table or json")]
pub struct UnknownFormat(String);

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(text: &str) -> Result<Format, UnknownFormat> {
        match text {
            "table" => Ok(Format::Table),
            "json" => Ok(Format::Json),
            unknown => Err(UnknownFormat(unknown.to_owned())),
        }
    }
}

/// The output format of key commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyFormat {
    /// The value, followed by a newline if it is text.
    Simple,
    /// The value, and nothing else.
    Raw,
    /// A JSON object.
    Json,
    /// A table that includes the indices.
    Table,
}

impl FromStr for KeyFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<KeyFormat, String> {
        match text {
            "simple" => Ok(KeyFormat::Simple),
            "raw" => Ok(KeyFormat::Raw),
            "json" => Ok(KeyFormat::Json),
            "table" => Ok(KeyFormat::Table),
            unknown => {
                Err(format!("there is no format \"{unknown}\"; choose simple, raw, json or table"))
            }
        }
    }
}
