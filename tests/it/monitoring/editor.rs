//! The dashboard's key editor, in a real browser.

use crate::support::browser::Browser;
use crate::support::{get, wait_until, write};

pub fn values_survive_get_and_set(page: &Browser, url: &str) {
    let url = format!("{url}/exact");
    let press = |button: &str, expected: &str| {
        page.run("document.querySelector('#said').textContent = 'pending'");
        page.click(button);
        let said = || page.run("return document.querySelector('#said').textContent");
        wait_until(&format!("{button} reports {expected:?}"), || said() == expected);
    };
    let get_and_set = |value: &[u8]| {
        write(&url, value);
        press("[value=get]", "");
        write(&url, b"overwritten");
        press("[value=set]", "set");
        assert_eq!(get(&url).body, value);
    };
    page.fill("#name", "exact");
    get_and_set(&Vec::from_iter(0..=255));
    get_and_set(b"one\r\ntwo\n");
    press("#encoded", "this value is not plain text");
    page.fill("#value", "100%");
    press("[value=set]", "invalid value: % must be followed by two hex digits");
    get_and_set("\u{feff}é\n%41 + \u{fffd}".as_bytes());
}
