//! The format stamp of a store: the feature level that a release needs to open it.

use identity::FeatureLevel;

/// The name of the stamp in [`Space::Owner`](crate::Space::Owner).
pub(super) const FORMAT: &str = "format";

/// The store format of a feature level, as stored text. Level 1 is format 5, and so on.
pub(super) fn format_of(level: FeatureLevel) -> String {
    (u16::from(level.number()) + 4).to_string()
}

/// The feature level of a stored format number; `None` if this release does not read it.
pub(super) fn level_of(format: &[u8]) -> Option<FeatureLevel> {
    FeatureLevel::supported().find(|level| format_of(*level).as_bytes() == format)
}

/// Whether every release that opens this format can read the storage engine's upgraded layout.
pub(super) fn allows_upgraded_log(format: &[u8]) -> bool {
    level_of(format) > Some(FeatureLevel::BASE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advertised_format_is_that_of_the_newest_level() {
        assert_eq!(level_of(crate::STORE_FORMAT.as_bytes()), Some(FeatureLevel::NEWEST));
        assert_eq!(level_of(b"5"), Some(FeatureLevel::BASE));
        assert_eq!(level_of(b"4"), None);
    }
}
