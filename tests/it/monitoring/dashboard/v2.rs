//! Editing v2 keys, on either protocol.

use super::*;
use crate::support::{get, write};

/// Leaves one key with a TTL, `fruit/apple`.
pub fn edit_keys(page: &Browser, url: &str) {
    keep_notices(page);
    let exact = format!("{url}/exact");
    let mixed = "\u{feff}é\n%41 + \u{fffd}";
    for value in [&Vec::from_iter(0..=255)[..], b"one\r\ntwo\n", mixed.as_bytes()] {
        write(&exact, value);
        edit(page, "v2", "/exact");
        page.press("!");
        commit(page, "#save", "Saved /exact.");
        assert_eq!(get(&exact).body, [b"!", value].concat());
    }

    let apple = format!("{url}/fruit/apple");
    write(&apple, b"green");
    click(page, "#create");
    page.fill("#name", "fruit/apple");
    page.fill("#value", "red");
    page.fill("#ttl", "172800");
    click(page, "#save");
    shows(page, "#said", "This key already exists.");
    write(&apple, b"yellow");
    click(page, "#save");
    shows(page, "#conflict", "yellow");
    assert_eq!(get(&apple).text(), "yellow");
    commit(page, "#save", "Saved /fruit/apple.");

    edit(page, "v2", "/fruit/apple");
    page.press("dark ");
    commit(page, "#save", "Saved");
    click(page, "[name=copies]");
    shows(page, "#question", "has index");
    click(page, "#decline");
    visit(page, "keys?by=/");
    click(page, "#list .folder");
    shows(page, "#list tbody", "v2 apple dark red 8 B 1 d 23 h");
    let console = complaints(page);
    assert!(!console.is_empty(), "the browser reports the failed comparisons");
    assert!(console.iter().all(|line| line.contains("412")), "{console:?}");
}
