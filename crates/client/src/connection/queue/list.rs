//! The value of a queue's key: the IDs of the waiters, oldest first and separated by spaces.
//!
//! A distant client's compare-and-swap would always lose against nearer clients, so a waiter joins
//! with a write that cannot fail. It overwrites the list with `* ID`, and the response returns the
//! old list. It then puts that in the place of the *gap* `*`. Meanwhile others may join in the same
//! way, but nobody leaves, so the list soon stops changing. No I/O and no clock.

use std::collections::HashSet;

const GAP: &str = "*";

/// The value with which the waiter `id` overwrites the list.
pub(super) fn joining(id: &str) -> String {
    format!("{GAP} {id}")
}

/// The list with the waiter `id` ahead of all who have joined since it read the list `seen`. A distant
/// waiter's write lands late, and would otherwise put it behind nearer ones that came after it.
pub(super) fn backdated(list: &str, id: &str, seen: &str) -> String {
    let mut words = Vec::from_iter(list.split_whitespace());
    if !list.starts_with(GAP) && !seen.starts_with(GAP) {
        let seen = HashSet::<_>::from_iter(seen.split_whitespace());
        words.insert(words.iter().rposition(|word| seen.contains(word)).map_or(0, |at| at + 1), id);
    }
    words.join(" ")
}

/// What one waiter sees in the list.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Position<'a> {
    /// This waiter has made the gap, and must fill it.
    OwnGap,
    /// The waiter with this ID has made a gap, which may hide this one.
    GapOf(&'a str),
    /// These waiters are ahead.
    Behind(Vec<&'a str>),
    Missing,
}

pub(super) fn position<'a>(list: &'a str, id: &str) -> Position<'a> {
    let words = Vec::from_iter(list.split_whitespace());
    match (&words[..], words.iter().position(|word| *word == id)) {
        ([GAP, _, ..], Some(1)) => Position::OwnGap,
        ([GAP, maker, ..], _) => Position::GapOf(maker),
        (_, Some(ahead)) => Position::Behind(words[..ahead].to_vec()),
        (_, None) => Position::Missing,
    }
}

/// The list with `earlier` in the place of its gap, if it has one. A waiter that is in both keeps
/// its earlier place.
pub(super) fn filled(list: &str, earlier: &str) -> String {
    let Some(later) = list.strip_prefix(GAP) else { return list.to_owned() };
    let mut seen = HashSet::new();
    let words = earlier.split_whitespace().chain(later.split_whitespace());
    Vec::from_iter(words.filter(|word| seen.insert(*word))).join(" ")
}

/// The list without the waiter `id`, and without the waiters that it takes for dead.
pub(super) fn without(list: &str, id: &str, dead: &[String]) -> String {
    let stays = |word: &&str| *word != id && !dead.iter().any(|it| it == word);
    Vec::from_iter(list.split_whitespace().filter(stays)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiters_that_join_at_once_keep_the_order_of_their_writes() {
        let (of_c, of_d) = (joining("c"), joining("d"));
        assert_eq!(position(&of_d, "c"), Position::GapOf("d"));
        assert_eq!(position(&of_d, "d"), Position::OwnGap);
        let list = filled(&of_d, &of_c);
        assert_eq!(position(&list, "c"), Position::OwnGap);
        let list = filled(&list, "a b");
        assert_eq!(list, "a b c d");
        assert_eq!(position(&list, "c"), Position::Behind(vec!["a", "b"]));
        assert_eq!(position(&list, "e"), Position::Missing);
    }

    #[test]
    fn a_waiter_passes_only_those_that_joined_after_it_had_looked() {
        for (list, seen, expected) in [
            ("b c", "a b", "b me c"),
            ("c", "a b", "me c"),
            ("c", "", "me c"),
            ("a b", "a b", "a b me"),
            ("a b c", "* b", "a b c me"),
            ("* c", "a b", "* c me"),
        ] {
            assert_eq!(filled(&joining("me"), &backdated(list, "me", seen)), expected);
        }
    }

    #[test]
    fn a_duplicate_entry_is_harmless() {
        assert_eq!(filled("* b", "a b c"), "a b c");
        assert_eq!(position("a b c b", "b"), Position::Behind(vec!["a"]));
        assert_eq!(without("a b c b a", "b", &["a".into()]), "c");
    }
}
