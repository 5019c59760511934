//! Rejects headers and parameters that would change the meaning of a write, but that the
//! route does not implement. Supported conditions are in [`condition`](super::condition).
//!
//! Ignoring such an option would silently turn a conditional write into an unconditional one, or a
//! key that should expire into a permanent one. Anything else, such as a cache buster or a trace
//! ID, is ignored. So parameters are judged by their names, with the word lists below.

use actix_web::HttpRequest;
use actix_web::http::header::IF_MATCH;
use config::parse_flag;

use crate::http::ApiError;

/// Write options of etcd, Consul, Redis and similar stores, in lower case without punctuation.
const OPTIONS: &[&str] = &[
    "acquire",
    "atindex",
    "cas",
    "create",
    "createonly",
    "delete",
    "etag",
    "ex",
    "exat",
    "flags",
    "incr",
    "maxage",
    "method",
    "nx",
    "offset",
    "px",
    "pxat",
    "release",
    "replace",
    "rev",
    "revision",
    "update",
    "ver",
    "version",
    "xx",
];

/// Prefixes and substrings of option names, which also catch variants such as `prevExists`.
const PREFIXES: &[&str] = &["lease", "ttl"];
const FRAGMENTS: &[&str] =
    &["compare", "condition", "exist", "expect", "expir", "idempot", "overwrite"];

/// Prefixes that begin the names of conditions, but also ordinary words like `preview` or `iframe`.
const CONDITION_PREFIXES: &[&str] = &["if", "prev"];
/// The word stems that follow `if` or `prev` in a condition's name.
const CONDITION_STEMS: &[&str] = &[
    "abs", "chang", "cont", "creat", "cur", "data", "empty", "eq", "etag", "ex", "gen", "hash",
    "id", "ind", "ious", "key", "kv", "lock", "mat", "miss", "mod", "new", "no", "present", "rev",
    "same", "seq", "set", "ttl", "un", "val", "ver",
];

/// The things that conditions compare. They also occur in names such as `pageIndex` and `reindex`.
const SUBJECTS: &[&str] = &["index", "match", "value"];
/// Words that, combined with one of `SUBJECTS`, indicate a condition or a value to store.
const QUALIFIERS: &[&str] = &[
    "after", "base", "before", "cas", "check", "creat", "cur", "equal", "etag", "exact", "from",
    "if", "ignore", "index", "known", "last", "match", "mod", "must", "new", "none", "old", "only",
    "orig", "prev", "prior", "requir", "rev", "set", "value", "ver", "wait", "when",
];

/// A name within [`MAX_TYPOS`] edits of one of these conditions is rejected as a misspelling.
const CONDITIONS: &[&str] = &["ifmatch", "ifnonematch", "prevexist", "previndex", "prevvalue"];
const MAX_TYPOS: usize = 2;

/// Options that have no effect when they are false.
const SWITCHES: &[&str] = &[
    "append",
    "dir",
    "dryrun",
    "force",
    "islearner",
    "learner",
    "recurse",
    "recursive",
    "refresh",
    "stream",
    "wait",
];

/// Checks the headers of a write in one pass, and returns whether it has `If-Match` or
/// `If-None-Match`, which the caller must honour or reject.
pub fn check_headers(request: &HttpRequest) -> Result<bool, ApiError> {
    let mut is_conditional = false;
    for (name, value) in request.headers() {
        let is = |text: &str| value.as_bytes().eq_ignore_ascii_case(text.as_bytes());
        let remedy = match name.as_str() {
            "if-match" | "if-none-match" => {
                is_conditional = true;
                continue;
            }
            // If-Match takes precedence (RFC 9110 §13.1.4).
            "if-unmodified-since" if !request.headers().contains_key(IF_MATCH) => {
                "modification times are not stored; use If-Match on a key"
            }
            "if" | "lock-token" => "use If-Match on a key",
            "overwrite" if !is("T") => "use If-None-Match: * on a key",
            "content-range" | "range" => "send the whole value",
            // Some clients put the character set here.
            "content-encoding" if !["", "identity", "utf-8", "utf8"].into_iter().any(is) => {
                "send the body unencoded"
            }
            "x-http-method-override" | "x-http-method" | "x-method-override"
                if !is(request.method().as_str()) =>
            {
                "use that method directly"
            }
            _ => continue,
        };
        let why = format!("the {name} header is not supported on writes: {remedy}");
        return Err(ApiError::Malformed(why));
    }
    Ok(is_conditional)
}

/// Checks a write to a route that supports no conditions in headers or in the query.
pub fn check_unconditional(request: &HttpRequest) -> Result<(), ApiError> {
    if check_headers(request)? {
        return Err(ApiError::Malformed(
            "If-Match and If-None-Match are supported only on PUT /KEY and on /v2/keys".into(),
        ));
    }
    check_form(request.query_string().as_bytes())
}

/// Checks a query or a form that the route does not read.
pub fn check_form(form: &[u8]) -> Result<(), ApiError> {
    form_urlencoded::parse(form).try_for_each(|(name, value)| check_parameter(&name, &value))
}

/// Checks a parameter that the route does not read.
pub fn check_parameter(name: &str, value: &str) -> Result<(), ApiError> {
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    let letters: String = letters.map(|letter| letter.to_ascii_lowercase()).collect();
    let is_in = |names: &[&str]| names.contains(&letters.as_str());
    let is_option = is_in(OPTIONS)
        || PREFIXES.iter().any(|prefix| letters.starts_with(prefix))
        || FRAGMENTS.iter().any(|fragment| letters.contains(fragment))
        || is_condition(name, &letters)
        || is_in(SWITCHES) && parse_flag(value) != Some(false);
    if is_option {
        return Err(ApiError::Malformed(format!(
            "the parameter \"{name:.64}\" is not supported here; PUT /KEY and /v2/keys support \
             ttl, prevExist, prevIndex and prevValue"
        )));
    }
    Ok(())
}

/// Distinguishes conditions from ordinary names that share some letters with them.
fn is_condition(name: &str, letters: &str) -> bool {
    let rest = CONDITION_PREFIXES.iter().find_map(|prefix| letters.strip_prefix(prefix));
    let subject = SUBJECTS.iter().find(|subject| letters.contains(**subject));
    // `if` or `prev` as a word of its own (`if_foo`), or followed by a known stem (`prevval`).
    let is_prefixed = rest.is_some_and(|rest| {
        first_word(name).len() == letters.len() - rest.len()
            || CONDITION_STEMS.iter().any(|stem| rest.starts_with(stem))
    });
    // A subject with at most two more letters (`values`), or with a qualifier (`oldValue`).
    let is_qualified = subject.is_some_and(|subject| {
        let others = letters.replacen(subject, " ", 1);
        others.starts_with(' ') && others.len() <= " es".len()
            || QUALIFIERS.iter().any(|qualifier| others.contains(qualifier))
    });
    let is_misspelling_of = |condition: &&str| {
        // Require the condition's first letter, or `reindex` and `rematch` would count as typos.
        letters.contains(&condition[..1])
            && condition.len().abs_diff(letters.len()) <= MAX_TYPOS
            && strsim::damerau_levenshtein(condition, letters) <= MAX_TYPOS
    };
    is_prefixed
        || is_qualified
        || (rest.is_some() || subject.is_some()) && CONDITIONS.iter().any(is_misspelling_of)
}

/// The first word of a name in camel case or with punctuation.
fn first_word(name: &str) -> &str {
    let name = name.trim_start_matches(|letter: char| !letter.is_ascii_alphabetic());
    let ends_word = |pair: &[u8]| {
        !pair[1].is_ascii_alphabetic()
            || pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase()
    };
    name.as_bytes().windows(2).position(ends_word).map_or(name, |last| &name[..=last])
}
