//! Folders, and how values are shown and compared.

use super::*;

pub fn check(page: &Browser, node: &Node) {
    browse_folders(page, node);
    show_json(page, node);
    name_kubernetes_objects(page, node);
    preview_line_breaks(page, node);
    bound_comparisons(page);
}

fn browse_folders(page: &Browser, node: &Node) {
    node.put_many(120, |at| format!("/tree/big/{at:03}"));
    for key in [&b"/tree/a:b:c"[..], b"/tree/big/\xff\xff\xff\xff\xff", b"/tree/big0", b"/tree/z/"]
    {
        node.put(key, "v");
    }
    activate(page, "#list .choice a:nth-child(2)");
    shows(page, "#list tbody", "v3 /tree/ 124 keys");
    activate(page, "#list .folder");
    shows(page, "#list tbody", "v3 a:b:c v 1 B v3 big/ 121 keys v3 big0 v 1 B v3 z/ 1 key");
    page.screenshot("folders");
    click(page, "#list .folder");
    click(page, "#list [rel=next]");
    shows(page, "#list tbody tr", "v3 050 v");
    visit(page, "keys?by=:&prefix=/tree/a:");
    shows(page, "#list tbody", "v3 b: 1 key");
}

fn show_json(page: &Browser, node: &Node) {
    let exact = r#"{"n":12345678901234567890,"n":[1.0,{ }],"s":"\"<b>,"}"#;
    node.put("/json", exact);
    visit(page, "keys?prefix=/json");
    activate(page, "#list tbody a");
    shows(page, "#detail .json-literal", "12345678901234567890");
    let indented = r#"{
  "n": 12345678901234567890,
  "n": [
    1.0,
    {}
  ],
  "s": "\"<b>,"
}"#;
    assert_eq!(page.run("return document.querySelector('#detail pre').textContent"), indented);
    activate(page, "#detail .choice a:last-child");
    shows(page, "#detail pre", exact);

    node.put("/deep", "[".repeat(100_000) + &"]".repeat(100_000));
    visit(page, "keys?prefix=none&in=v3&key=/deep");
    shows(page, "#detail .warning", "Only the beginning is shown.");
}

fn name_kubernetes_objects(page: &Browser, node: &Node) {
    node.put("/registry/a", b"k8s\0\n\t\n\x02v1\x12\x03Pod\x12\x0f\n\r\n\x03web\x12\0\x1a\x04shop");
    node.put("/registry/b", r#"{"apiVersion":"x/v1","kind":"Widget","metadata":{"name":"w"}}"#);
    node.put("/registry/c", b"k8s\0\n\xff\xff");
    visit(page, "keys?prefix=/registry/&in=v3&key=/registry/a");
    shows(page, "#detail dl", "Kubernetes Pod shop/web");
    for preview in ["a Pod shop/web", "b Widget w", r"c k8s\x00\x0A\xFF\xFF"] {
        shows(page, "#list tbody", preview);
    }
}

fn preview_line_breaks(page: &Browser, node: &Node) {
    node.put("/lines/binary", b"\xff\n");
    node.put("/lines/text", "one\n\ttwo\r\n\\x0A");
    visit(page, "keys?prefix=/lines/");
    shows(page, "#list tbody", r"/lines/binary \xFF\x0A");
    shows(page, "#list tbody", r"/lines/text one↵ two↵\x0A");
}

#[test]
fn headings_stay_whole_on_a_phone() {
    let directory = crate::support::directory();
    let node = Node::raftkvd(directory.path(), WRITES);
    node.put("/color", "green");
    node.put("/color", "blue");
    let page = Browser::open(&format!("http://{}:18200/#keys?in=v3&key=/color", node.host));
    page.emulate_phone();
    shows(&page, "#detail tbody", "Restore");
    let lines = "const words = document.createRange();
                 words.selectNodeContents(document.querySelector('#detail th.revision'));
                 return words.getClientRects().length";
    assert_eq!(page.run(lines), 1);
    assert_eq!(page.run("return document.documentElement.scrollWidth <= 320"), true);

    node.put_leased("/locks/a-rather-long-name-of-a-job/7", 7);
    for (tab, label) in [("locks", "expires"), ("leases", "expires"), ("clients", "requests/s")] {
        // The page's own requests make it a client.
        visit(&page, tab);
        let cell = format!("#{tab} td[data-label='{label}']");
        wait_until(&format!("{cell} is shown"), || !text(&page, &cell).is_empty());
        page.screenshot(&format!("phone-{tab}"));
        let fits = format!(
            "return [...document.querySelectorAll('#{tab} td')]
               .every(it => it.getBoundingClientRect().right <= 320)"
        );
        assert_eq!(page.run(&fits), true, "{tab}");
    }
}

fn bound_comparisons(page: &Browser) {
    for (old, new, expected) in [
        (r"'a\n'.repeat(50000)", r"'b\n'.repeat(50000)", "They differ too much"),
        (r"'a\n'", "'a'", "Only one of them ends with a line break."),
        (r"'a\r\n'", r"'a\n'", r"a\x0D"),
        ("'[1, 2]'", "'[1,2]'", "[1, 2]"),
    ] {
        let shown = page.run(&format!(
            "return comparison(['old', {{ value: {old} }}], ['new', {{ value: {new} }}])
               .map(node => node.textContent).join()"
        ));
        let shown = shown.as_str().unwrap();
        assert!(shown.contains(expected) && shown.len() < 2000, "{shown}");
    }
}
