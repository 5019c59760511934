//! Files that hold a password or a token.

/// The secret in a file with these contents. An editor may add a byte order mark and line ends,
/// which are dropped. Spaces are kept, because a password may begin or end with one.
pub fn secret_text(contents: &str) -> &str {
    os::text::without_mark(contents).trim_end_matches(['\r', '\n'])
}
