//! The encoding of a lineage. Without an annotation, it is the same as at feature level 1.
//!
//! In binary formats, the top bit of `forgotten` announces an annotation as a third element.

use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Lineage;

/// The bit of `forgotten` that says that an annotation follows. No version grows this large.
const ANNOTATED: u64 = 1 << 63;

impl Serialize for Lineage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Lineage { forgotten, last_changes, annotation } = self;
        match annotation {
            _ if serializer.is_human_readable() => Readable::serialize(self, serializer),
            None => (forgotten, last_changes).serialize(serializer),
            Some(noted) => (forgotten | ANNOTATED, last_changes, noted).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Lineage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match deserializer.is_human_readable() {
            true => Readable::deserialize(deserializer),
            false => deserializer.deserialize_tuple(3, Binary),
        }
    }
}

struct Binary;

impl<'de> Visitor<'de> for Binary {
    type Value = Lineage;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a lineage")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Lineage, A::Error> {
        let truncated = || A::Error::custom("the lineage is truncated");
        let first: u64 = parts.next_element()?.ok_or_else(truncated)?;
        let last_changes = parts.next_element()?.ok_or_else(truncated)?;
        let annotation = match first & ANNOTATED {
            0 => None,
            _ => Some(parts.next_element()?.ok_or_else(truncated)?),
        };
        Ok(Lineage { forgotten: first & !ANNOTATED, last_changes, annotation })
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Lineage")]
struct Readable {
    forgotten: u64,
    last_changes: smallvec::SmallVec<super::Change, 1>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    annotation: Option<Box<super::Annotation>>,
}
