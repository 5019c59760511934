//! `Position`: how far a watch has got in the changes of a key or directory.

use awc::http::header::HeaderMap;

/// The point after which a watch resumes.
pub(super) enum Position {
    Index(u64),
    /// An opaque position from the server, for directories on CASPaxos, whose indices are per key.
    Cursor(String),
}

impl Position {
    pub(super) fn from_headers(headers: &HeaderMap) -> Option<Position> {
        let text = |name| headers.get(name)?.to_str().ok();
        match text("x-gryadka-cursor") {
            Some(cursor) => Some(Position::Cursor(cursor.to_owned())),
            None => text("x-etcd-index")?.parse().ok().map(Position::Index),
        }
    }

    /// Whether this position is before `other`. Always false for cursors, which have no order.
    pub(super) fn precedes(&self, other: &Position) -> bool {
        matches!((self, other), (Position::Index(own), Position::Index(other)) if own < other)
    }

    pub(super) fn query(&self) -> String {
        match self {
            Position::Index(index) => format!("waitIndex={}", index.saturating_add(1)),
            Position::Cursor(cursor) => form_urlencoded::Serializer::new(String::new())
                .append_pair("cursor", cursor)
                .finish(),
        }
    }
}
