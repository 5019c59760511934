//! Lua 5.1's string patterns (section 5.4.1 of its manual), with bounded time and stack.
//!
//! Lua's own matcher backtracks exponentially and recurses without a limit, in C, where no hook
//! can stop it.
//!
//! So Redis scripts use this one instead, through `host.rs`. It counts its work in *steps*, which
//! come from the script's budget. A step is one byte examined, or eight in a bulk comparison.

const MAX_CAPTURES: usize = 32;
const MAX_DEPTH: usize = 200;
/// The error for a pattern that exceeds this matcher's limits, although Lua might match it.
pub(super) const TOO_COMPLEX: &str = "pattern too complex";

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Capture {
    /// A capture that begins at this offset, and whose `)` has not been reached yet.
    Open(usize),
    /// The start and end offsets of a finished capture.
    Text(usize, usize),
    /// The offset that the empty capture `()` records.
    Position(usize),
}

#[derive(PartialEq, Debug)]
pub(super) enum Stop {
    OutOfSteps,
    Malformed(&'static str),
}

pub(super) struct Matcher<'a> {
    text: &'a [u8],
    /// How many more bytes the matcher may examine.
    pub steps: usize,
    pub captures: Vec<Capture>,
}

/// Where a match ends, if there is one.
type End = Result<Option<usize>, Stop>;

impl<'a> Matcher<'a> {
    pub fn new(text: &'a [u8], steps: usize) -> Self {
        Matcher { text, steps, captures: Vec::new() }
    }

    /// The start and end of the first match at or after `from`, which is within the text.
    pub fn find(
        &mut self,
        pattern: &[u8],
        from: usize,
        is_plain: bool,
    ) -> Result<Option<(usize, usize)>, Stop> {
        self.spend(pattern.len())?;
        if is_plain || !pattern.iter().any(|byte| b"^$*+?.([%-".contains(byte)) {
            let found = memchr::memmem::find(&self.text[from..], pattern);
            self.spend(found.unwrap_or(self.text.len() - from) / 8)?;
            return Ok(found.map(|offset| (from + offset, from + offset + pattern.len())));
        }
        let (pattern, last) = match pattern {
            [b'^', rest @ ..] => (rest, from),
            _ => (pattern, self.text.len()),
        };
        for start in from..=last {
            if let Some(end) = self.matches(start, pattern, 0)? {
                if self.captures.iter().any(|capture| matches!(capture, Capture::Open(_))) {
                    return Err(Stop::Malformed("unfinished capture"));
                }
                return Ok(Some((start, end)));
            }
        }
        Ok(None)
    }

    fn spend(&mut self, steps: usize) -> Result<(), Stop> {
        self.steps = self.steps.checked_sub(steps).ok_or(Stop::OutOfSteps)?;
        Ok(())
    }

    /// Matches all of `pattern` at `at`. Without a match, the captures stay as they were.
    fn matches(&mut self, mut at: usize, mut pattern: &[u8], depth: usize) -> End {
        if depth > MAX_DEPTH {
            return Err(Stop::Malformed(TOO_COMPLEX));
        }
        loop {
            self.spend(1)?;
            let (next, rest) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', rest @ ..] => {
                    return self.open(Capture::Position(at), at, rest, depth);
                }
                [b'(', rest @ ..] => return self.open(Capture::Open(at), at, rest, depth),
                [b')', rest @ ..] => return self.close(at, rest, depth),
                [b'%', b'b', open, close, rest @ ..] => (self.balanced(at, *open, *close)?, rest),
                [b'%', b'b', ..] => return Err(Stop::Malformed("unbalanced pattern")),
                [b'%', b'f', rest @ ..] => self.frontier(at, rest)?,
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.repeated(at, *digit)?, rest),
                _ => match self.split_class(pattern)? {
                    (class, [b'?', rest @ ..]) => {
                        return self.longest(at, class, 0..=1, rest, depth);
                    }
                    (class, [b'*', rest @ ..]) => {
                        return self.longest(at, class, 0..=usize::MAX, rest, depth);
                    }
                    (class, [b'+', rest @ ..]) => {
                        return self.longest(at, class, 1..=usize::MAX, rest, depth);
                    }
                    (class, [b'-', rest @ ..]) => return self.shortest(at, class, rest, depth),
                    (class, rest) => (self.is_at(at, class)?.then_some(at + 1), rest),
                },
            };
            let Some(next) = next else { return Ok(None) };
            (at, pattern) = (next, rest);
        }
    }

    /// Matches `?`, `*` or `+`: the most repetitions of `class` that let `rest` match.
    fn longest(
        &mut self,
        at: usize,
        class: &[u8],
        counts: std::ops::RangeInclusive<usize>,
        rest: &[u8],
        depth: usize,
    ) -> End {
        let mut most = 0;
        while most < *counts.end() && self.is_at(at + most, class)? {
            most += 1;
        }
        for count in (*counts.start()..=most).rev() {
            if let Some(end) = self.matches(at + count, rest, depth + 1)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    /// Matches `-`: the fewest repetitions of `class` that let `rest` match.
    fn shortest(&mut self, mut at: usize, class: &[u8], rest: &[u8], depth: usize) -> End {
        loop {
            let end = self.matches(at, rest, depth + 1)?;
            if end.is_some() || !self.is_at(at, class)? {
                return Ok(end);
            }
            at += 1;
        }
    }

    fn open(&mut self, capture: Capture, at: usize, rest: &[u8], depth: usize) -> End {
        if self.captures.len() == MAX_CAPTURES {
            return Err(Stop::Malformed("too many captures"));
        }
        self.captures.push(capture);
        let end = self.matches(at, rest, depth + 1)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, at: usize, rest: &[u8], depth: usize) -> End {
        let open = self.captures.iter().enumerate().rev().find_map(|(index, each)| match each {
            Capture::Open(start) => Some((index, *start)),
            Capture::Text(..) | Capture::Position(_) => None,
        });
        let (index, start) = open.ok_or(Stop::Malformed("invalid pattern capture"))?;
        self.captures[index] = Capture::Text(start, at);
        let end = self.matches(at, rest, depth + 1)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }

    /// Matches `%bxy`: text from an `open` byte to the `close` byte that balances it.
    fn balanced(&mut self, at: usize, open: u8, close: u8) -> End {
        if self.text.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut unclosed = 1_usize;
        for (position, &byte) in self.text.iter().enumerate().skip(at + 1) {
            self.spend(1)?;
            if byte == close {
                unclosed -= 1;
            } else if byte == open {
                unclosed += 1;
            }
            if unclosed == 0 {
                return Ok(Some(position + 1));
            }
        }
        Ok(None)
    }

    /// Matches `%f[set]`: a position where the next byte is in the set and the previous one is not.
    fn frontier<'p>(
        &mut self,
        at: usize,
        pattern: &'p [u8],
    ) -> Result<(Option<usize>, &'p [u8]), Stop> {
        if pattern.first() != Some(&b'[') {
            return Err(Stop::Malformed("missing '[' after '%f' in pattern"));
        }
        let (class, rest) = self.split_class(pattern)?;
        let before = at.checked_sub(1).map_or(0, |before| self.text[before]);
        let after = self.text.get(at).copied().unwrap_or(0);
        Ok(((!contains(class, before) && contains(class, after)).then_some(at), rest))
    }

    /// Matches a back reference, `%1` to `%9`: the text of that capture again.
    fn repeated(&mut self, at: usize, digit: u8) -> End {
        match digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index))) {
            Some(&Capture::Text(start, end)) => {
                self.spend((end - start) / 8)?;
                Ok(self.text[at..].starts_with(&self.text[start..end]).then_some(at + end - start))
            }
            Some(Capture::Position(_)) => Ok(None),
            Some(Capture::Open(_)) | None => Err(Stop::Malformed("invalid capture index")),
        }
    }

    /// Splits off the first character class: `x`, `.`, `%a` or `[set]`.
    fn split_class<'p>(&mut self, pattern: &'p [u8]) -> Result<(&'p [u8], &'p [u8]), Stop> {
        let length = match pattern {
            [b'%'] => return Err(Stop::Malformed("malformed pattern (ends with '%')")),
            [b'%', ..] => 2,
            [b'[', rest @ ..] => {
                let first = if rest.first() == Some(&b'^') { 2 } else { 1 };
                let mut end = first;
                loop {
                    end += match pattern.get(end) {
                        None => return Err(Stop::Malformed("malformed pattern (missing ']')")),
                        Some(b']') if end > first => break end + 1,
                        Some(b'%') => 2,
                        Some(_) => 1,
                    };
                }
            }
            _ => 1,
        };
        self.spend(length - 1)?;
        Ok(pattern.split_at(length))
    }

    fn is_at(&mut self, at: usize, class: &[u8]) -> Result<bool, Stop> {
        self.spend(class.len())?;
        Ok(self.text.get(at).is_some_and(|byte| contains(class, *byte)))
    }
}

fn contains(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => is_named(*letter, byte),
        [b'[', b'^', set @ .., _] => !is_in_set(set, byte),
        [b'[', set @ .., _] => is_in_set(set, byte),
        _ => class == [byte],
    }
}

fn is_in_set(mut set: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, rest) = match set {
            [] => return false,
            [b'%', letter, rest @ ..] => (is_named(*letter, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if is_member {
            return true;
        }
        set = rest;
    }
}

/// Whether `byte` matches `%letter`.
fn is_named(letter: u8, byte: u8) -> bool {
    let is_member = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_member == letter.is_ascii_lowercase()
}
