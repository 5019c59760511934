//! Selects the v3 keys that a command works on, by prefix or by pattern.

use bytes::Bytes;
use client::v3::prefix_range;

/// The keys that start with one of the prefixes, or match one of the patterns.
#[derive(Clone)]
pub struct Selection {
    pub prefixes: Vec<Bytes>,
    /// Glob patterns, as in Redis: `*` stands for any bytes, including slashes.
    pub patterns: Vec<Bytes>,
}

impl Selection {
    pub(crate) fn all() -> Selection {
        Selection { prefixes: vec![Bytes::new()], patterns: Vec::new() }
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix))
            || self
                .patterns
                .iter()
                .any(|pattern| redis_commands::command::glob::matches(pattern, key))
    }

    /// Returns sorted, disjoint key ranges that together contain all selected keys.
    pub(crate) fn ranges(&self) -> Vec<(Bytes, Bytes)> {
        let literal_start = |pattern: &Bytes| {
            let special = pattern.iter().position(|byte| b"*?[\\".contains(byte));
            pattern.slice(..special.unwrap_or(pattern.len()))
        };
        let mut prefixes = self.prefixes.clone();
        prefixes.extend(self.patterns.iter().map(literal_start));
        prefixes.sort();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        prefixes.iter().map(prefix_range).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_prefixes_and_patterns_are_read_once() {
        let selection = Selection {
            prefixes: ["/b/x", "/a/", "/a/x"].map(Bytes::from).into(),
            patterns: vec!["/b/*/shop".into()],
        };
        assert_eq!(selection.ranges(), ["/a/", "/b/"].map(prefix_range));
        let keys = ["/a/1", "/b/x1", "/b/c/d/shop", "/b/c/shops", "/a"];
        assert_eq!(
            keys.map(|key| selection.contains(key.as_bytes())),
            [true, true, true, false, false]
        );
    }
}
