//! Creating, editing and deleting v3 keys.

use super::*;

pub fn check(page: &Browser, node: &Node) {
    create_and_delete_by_keyboard(page, node);
    take_names_as_typed(page, node);
    keep_untouched_bytes(page, node);
    keep_the_text_after_a_conflict(page, node);
    ask_before_breaking_json(page, node);
    keep_the_lease(page, node);
    end_a_notice_with_the_next_action(page, node);
    report_an_unknown_outcome(page, node);
    explain_a_refused_address(page, node);
}

fn draft(page: &Browser) -> Value {
    page.run("return $('value').value")
}

fn discard(page: &Browser) {
    page.press(ESCAPE);
    shows(page, "#question", "Discard your text?");
    activate(page, "#accept");
}

fn create_and_delete_by_keyboard(page: &Browser, node: &Node) {
    visit(page, "keys?prefix=/new/");
    activate(page, "#create");
    page.press(&format!("{MARKUP}{TAB}hello"));
    activate(page, "#save");
    let key = format!("/new/{MARKUP}");
    notifies(page, &format!("Saved {key}."));
    assert_eq!(node.value(&key).unwrap(), b"hello");

    activate(page, "[name=delete]");
    shows(page, "#question", &format!("{key} hello"));
    node.put(&key, "newer");
    activate(page, "#accept");
    shows(page, "#question", "This is its current state. newer");
    let second_click = "$('accept').dispatchEvent(new MouseEvent('click', { detail: 2 }));
                        return $('question').open";
    assert_eq!(page.run(second_click), true, "a double click answers only one question");
    assert_eq!(node.value(&key).unwrap(), b"newer");
    activate(page, "#accept");
    notifies(page, "Deleted");
    assert_eq!(node.value(&key), None);
}

fn take_names_as_typed(page: &Browser, node: &Node) {
    for name in [r"/build/bin\x64", r"/unc/\\srv\share"] {
        click(page, "#create");
        page.fill("#name", name);
        page.fill("#value", "typed");
        commit(page, "#save", &format!("Saved {name}."));
        assert_eq!(node.value(name).unwrap(), b"typed");
        page.fill("#prefix", name);
        click(page, "#search button");
        shows(page, "#list tbody", &format!("{name} typed"));
        assert_eq!(page.run("return $('prefix').value"), name);
    }
    click(page, "#create");
    page.fill("#name", r"/raw/\xFF\\");
    page.fill("#value", "raw");
    click(page, "#encoded-name");
    commit(page, "#save", "Saved");
    edit(page, "v3", "/raw/%FF%5C");
    page.press("still ");
    commit(page, "#save", "Saved");
    assert_eq!(node.value(b"/raw/\xff\\").unwrap(), b"still raw");
}

fn keep_untouched_bytes(page: &Browser, node: &Node) {
    let mebibyte = ("x".repeat(1023) + "\n").repeat(1024);
    let texts =
        [&mebibyte, "a\r\nb\r\n", "a\rb\r\nc\n", "\u{feff}é\\x41", "\n{ \"a\":\t1.0}\u{a0}\n\n"];
    let binary = Vec::from_iter(0..=255);
    for value in texts.map(str::as_bytes).into_iter().chain([&binary[..]]) {
        node.put("/exact", value);
        edit(page, "v3", "/exact");
        page.press("!");
        commit(page, "#save", "Saved");
        assert!(node.value("/exact").unwrap() == [b"!", value].concat(), "{:?}", &value[..5]);
    }
    edit(page, "v3", "/exact");
    click(page, "#encoded");
    shows(page, "#said", "This value is not plain text.");
    page.fill("#value", r"C:\temp");
    click(page, "#save");
    shows(page, "#said", "A backslash must begin");
    discard(page);
}

fn keep_the_text_after_a_conflict(page: &Browser, node: &Node) {
    node.put("/shared", "text");
    edit(page, "v3", "/shared");
    page.press("my ");
    // The key's version is 1 again.
    node.delete_prefix("/shared");
    node.put("/shared", "their text");
    shows(page, "#detail pre", "their text");
    assert!(has_focus(page, "#value"));
    click(page, "#save");
    shows(page, "#conflict del", "their text");
    shows(page, "#conflict ins", "my text");
    page.screenshot("conflict");
    assert_eq!(draft(page), "my text");
    assert_eq!(node.value("/shared").unwrap(), b"their text");
    commit(page, "#save", "Saved");
    assert_eq!(node.value("/shared").unwrap(), b"my text");
}

fn ask_before_breaking_json(page: &Browser, node: &Node) {
    let (valid, broken) = (r#"{"a":1}"#, r#"{"a":1,}"#);
    let save_over = |stored: &str, typed: &str| {
        node.put("/settings", stored);
        edit(page, "v3", "/settings");
        page.fill("#value", typed);
        click(page, "#save");
    };
    save_over(valid, broken);
    shows(page, "#question", "Save invalid JSON?");
    click(page, "#decline");
    assert_eq!(draft(page), broken);
    assert_eq!(node.value("/settings").unwrap(), valid.as_bytes());
    click(page, "#save");
    commit(page, "#accept", "Saved");
    assert_eq!(node.value("/settings").unwrap(), broken.as_bytes());

    for (stored, typed) in [(valid, "[2]"), (valid, "null"), (broken, "{"), ("5", "five")] {
        save_over(stored, typed);
        notifies(page, "Saved");
        assert_eq!(node.value("/settings").unwrap(), typed.as_bytes());
    }
}

fn keep_the_lease(page: &Browser, node: &Node) {
    let lease = i64::MAX - 2;
    let key = format!("/lock/{lease:x}");
    node.put_leased(&key, lease);
    edit(page, "v3", &key);
    page.press("still ");
    commit(page, "#save", "Saved");
    assert_eq!(node.stored(&key)["lease"], lease.to_string());
    click(page, "[name=delete]");
    shows(page, "#question", "Its holder will not know");
    page.press(ESCAPE);

    edit(page, "v3", &key);
    page.press("not ");
    node.v3("", "lease/revoke", json!({ "ID": lease.to_string() }));
    click(page, "#save");
    shows(page, "#said", "it will not have its lease");
    assert_eq!((draft(page), node.value(&key)), ("not still held".into(), None));
    discard(page);
}

/// The page's timer is stopped here, so only the action can have ended the notice.
fn end_a_notice_with_the_next_action(page: &Browser, node: &Node) {
    node.put("/noticed", "1");
    let actions: [&dyn Fn(); 2] = [&|| page.click("#to-locks"), &|| page.press(TAB)];
    for action in actions {
        edit(page, "v3", "/noticed");
        click(page, "#save");
        shows(page, "#notice", "Saved /noticed.");
        action();
        assert_eq!(text(page, "#notice"), "");
    }
}

fn report_an_unknown_outcome(page: &Browser, node: &Node) {
    node.put("/unknown", "1");
    edit(page, "v3", "/unknown");
    page.press("2");
    page.run(
        "const real = fetch;
         window.fetch = async (url, options) => {
           const response = await real(url, options);
           if (!url.pathname.endsWith('/txn')) return response;
           window.fetch = real;
           throw new TypeError('the response is lost');
         }",
    );
    click(page, "#save");
    shows(page, "#said", "may or may not have taken effect");
    click(page, "#save");
    shows(page, "#said", "now has the same value as your text");
    assert_eq!(node.stored("/unknown")["version"], "2");
    discard(page);
}

/// A script cannot set `Origin`, so the page gets the node's response to another request.
fn explain_a_refused_address(page: &Browser, node: &Node) {
    let url = format!("http://{}:18200/v3/kv/txn", node.host);
    let empty = Some(("application/json", "{}".as_bytes()));
    let rejection =
        request_with("POST", &url, &[("origin", "http://node.example")], empty).unwrap();
    let (status, body) = (rejection.status, json!(rejection.text()));
    visit(page, "keys?prefix=/refused");
    click(page, "#create");
    page.fill("#value", "mine");
    let is_key_fixed = page.run(&format!(
        "const real = fetch;
         window.fetch = async (url, options) => {{
           if (!url.pathname.endsWith('/txn')) return real(url, options);
           window.fetch = real;
           return new Response({body}, {{ status: {status} }});
         }};
         $('save').click();
         return $('name').readOnly && $('target').disabled"
    ));
    assert_eq!(is_key_fixed, true, "the key cannot change during a save");
    shows(page, "#said", "A DNS name with dots needs https");
    assert_eq!(draft(page), "mine");
    discard(page);
}
