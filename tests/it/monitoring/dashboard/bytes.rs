//! Saving a value changes only what the user has changed, whatever its bytes are.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

const PERSIAN: &str = "می\u{200c}خواهم";
const FAMILY: &str = "👨\u{200d}👩\u{200d}👧";
const TEXT: &[&str] = &[
    PERSIAN,
    FAMILY,
    "🏴\u{e0067}\u{e0062}\u{e007f}",
    "e\u{301}",
    "\u{200f}",
    "\u{feff}",
    "\u{a0}",
    "\u{2028}",
    "\u{fffd}",
    r"\",
    r"\\",
    r"\x41",
    r"\n",
    "%41+",
    " ",
    "\t",
];
/// Each kind of value has text, and these pieces between it.
const KINDS: [&[&[u8]]; 5] = [
    &[b"\n"],
    &[b"\r\n"],
    &[b"\r\n", b"\n", b"\r"],
    &[b"\r\n", b"\n", "␍".as_bytes(), b"\0", b"\x1b"],
    &[b"\r\n", b"\n", b"\xff", b"\xe2\x80", b"\xed\xa0\x80", b"\xc0\x80"],
];

pub fn check(page: &Browser, node: &Node) {
    edit_text_as_it_is(page, node);
    for seed in 0..rounds(10, 200) {
        let mut random = SmallRng::seed_from_u64(seed);
        let kind = KINDS[seed as usize % KINDS.len()];
        let [head, tail] = [(); 2].map(|()| random_bytes(&mut random, kind));
        let space = ["v3", "v2"][seed as usize % 2];
        let with = |word: &str| [&head[..], word.as_bytes(), &tail].concat();
        store(node, space, &with("WORD"));
        edit(page, space, "/bytes");
        commit(page, "#save", "Saved");
        assert_eq!(load(node, space), with("WORD"), "seed {seed}, without an edit");
        edit(page, space, "/bytes");
        type_over_word(page, "new");
        commit(page, "#save", "Saved");
        assert_eq!(load(node, space), with("new"), "seed {seed}");
    }
}

fn random_bytes(random: &mut SmallRng, kind: &[&[u8]]) -> Vec<u8> {
    let piece = |_| match random.random_ratio(1, 3) {
        true => kind[random.random_range(0..kind.len())],
        false => TEXT[random.random_range(0..TEXT.len())].as_bytes(),
    };
    (0..30).flat_map(piece).copied().collect()
}

fn store(node: &Node, space: &str, value: &[u8]) {
    let encoded = percent_encoding::percent_encode(value, percent_encoding::NON_ALPHANUMERIC);
    match space {
        "v2" => node.v2("", "bytes", &format!("value={encoded}")),
        _ => _ = node.put("/bytes", value),
    }
}

fn load(node: &Node, space: &str) -> Vec<u8> {
    match space {
        "v2" => crate::support::get(&format!("http://{}:12379/bytes", node.host)).body,
        _ => node.value("/bytes").unwrap(),
    }
}

fn type_over_word(page: &Browser, keys: &str) {
    page.run(
        "const at = $('value').value.indexOf('WORD'); $('value').setSelectionRange(at, at + 4)",
    );
    page.press(keys);
}

/// In text, a backslash is shown and typed as one backslash, and a new line ends like the others.
fn edit_text_as_it_is(page: &Browser, node: &Node) {
    let line = format!(r"C:\new\\x41 {PERSIAN} {FAMILY} WORD");
    for (ends, shown, typed) in [
        (["\n", "\n"], "\n", "\n"),
        (["\r\n", "\r\n"], "\n", "\r\n"),
        (["\r\n", "\n"], "␍\n", "\n"),
    ] {
        let value = format!("{line}{}last{}", ends[0], ends[1]);
        node.put("/bytes", &value);
        edit(page, "v3", "/bytes");
        assert!(text(page, "#detail pre").starts_with(&line));
        let editor = page.run("return [$('value').value, $('encoded').checked]");
        assert_eq!(editor, json!([format!("{line}{shown}last\n"), false]));
        assert_eq!(text(page, "#notation").contains("carriage return"), ends[0] != ends[1]);
        page.screenshot("editor");
        type_over_word(page, &format!(r"\\x42{ENTER}\"));
        commit(page, "#save", "Saved");
        let expected = value.replace("WORD", &format!(r"\\x42{typed}\"));
        assert_eq!(String::from_utf8(node.value("/bytes").unwrap()).unwrap(), expected);
    }
    node.put("/bytes", b"\xff\\");
    edit(page, "v3", "/bytes");
    shows(page, "#notation", r"\\ is one backslash");
    click(page, "#cancel");
    node.put("/bytes", "a\u{202e}b");
    shows(page, "#detail pre", r"a\xE2\x80\xAEb");
}
