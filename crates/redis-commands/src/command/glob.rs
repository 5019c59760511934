//! Redis's glob patterns, for `SCAN` and `PSUBSCRIBE`.

/// Whether `pattern` matches all of `text`. The time is bounded by the product of their lengths.
pub fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // Where to backtrack to if the latest `*` must consume another byte.
    let mut retry = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            (pattern, retry) = (rest, Some((rest, text)));
            continue;
        }
        let [byte, later @ ..] = text else { return pattern.is_empty() };
        (pattern, text) = match (take(pattern, *byte), &mut retry) {
            (Some(rest), _) => (rest, later),
            (None, Some((rest, from))) => {
                *from = &from[1..];
                (*rest, *from)
            }
            (None, None) => return false,
        };
    }
}

/// Returns the rest of the pattern if its first item matches `byte`, and otherwise `None`.
fn take(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_negated, mut class) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => return Some(rest),
        [b'[', b'^', class @ ..] => (true, class),
        [b'[', class @ ..] => (false, class),
        [b'\\', own, rest @ ..] | [own, rest @ ..] => return (*own == byte).then_some(rest),
    };
    let mut is_member = false;
    loop {
        let (one, other, rest) = match class {
            [] => return (is_member != is_negated).then_some(class),
            [b']', rest @ ..] => return (is_member != is_negated).then_some(rest),
            [b'\\', own, rest @ ..] => (own, own, rest),
            [one, b'-', other, rest @ ..] => (one, other, rest),
            [own, rest @ ..] => (own, own, rest),
        };
        is_member |= (one.min(other)..=one.max(other)).contains(&&byte);
        class = rest;
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, matching, others) in [
            ("lock:*", "lock: lock:a", "lock alock:"),
            ("*a*b", "ab aab xaxbxb", "a ba abx"),
            ("h?llo", "hello", "hllo heello"),
            ("[-+]sdown", "+sdown -sdown", "sdown"),
            ("[^c-a]", "d", "a b c dd"),
            ("\\*[\\]x", "*] *x", "a]"),
        ] {
            let matches = |text: &str| super::matches(pattern.as_bytes(), text.as_bytes());
            assert!(matching.split(' ').all(matches), "{pattern}");
            assert!(!others.split(' ').any(matches), "{pattern}");
        }
    }
}
