//! How differences are described.

use etcd_proto::KeyValue;

/// Says how a key differs between the sides, if it does.
pub fn key_difference(pair: &[Option<KeyValue>; 2]) -> Option<String> {
    let (a, b) = match pair {
        [a, b] if a == b => return None,
        [Some(a), Some(b)] => (a, b),
        [a, _] => return Some(only_in(a.is_some()).into()),
    };
    let mut parts = Vec::from_iter((a.value != b.value).then(|| "the values differ".to_owned()));
    let mut add = |name, [a, b]: [String; 2]| {
        parts.extend((a != b).then(|| format!("{name} {a} in A and {b} in B")));
    };
    add("created at revision", [a, b].map(|it| it.create_revision.to_string()));
    add("modified at revision", [a, b].map(|it| it.mod_revision.to_string()));
    add("version", [a, b].map(|it| it.version.to_string()));
    let lease =
        |it: &KeyValue| if it.lease == 0 { "none".into() } else { format!("{:016x}", it.lease) };
    add("lease", [a, b].map(lease));
    Some(parts.join("; "))
}

pub fn only_in(is_a: bool) -> &'static str {
    if is_a { "only in A" } else { "only in B" }
}

/// One unambiguous line in quotes, without control characters.
pub fn quoted(bytes: impl AsRef<[u8]>) -> String {
    match str::from_utf8(bytes.as_ref()) {
        Ok(text) => format!("{text:?}"),
        Err(_) => format!("\"{}\"", bytes.as_ref().escape_ascii()),
    }
}
