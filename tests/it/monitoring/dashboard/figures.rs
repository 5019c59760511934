//! The figures of the tabs Cluster, Changes, Leases and Clients say what is true.

use super::*;

#[test]
fn leases_deletions_and_clients_are_shown_as_they_are() {
    let directory = crate::support::directory();
    let node = Node::raftkvd(directory.path(), "");
    let page = Browser::open(&format!("http://{}:18200/#clients", node.host));
    node.put_many(24, |at| format!("/small/{}/{at}", at % 6));
    node.put_many(5, |at| format!("/large/{at}"));
    (0..6).for_each(|group| _ = node.delete_prefix(format!("/small/{group}/")));
    list_clients(&page, &node, directory.path());
    find_the_largest_deletion(&page, &node);
    show_leases(&page, &node);
    group_names_without_separators(&page, &node);
    assert_eq!(complaints(&page), [""; 0]);
}

/// The cells of a column of the Clients tab.
fn column(page: &Browser, number: usize) -> Value {
    let cells = format!("document.querySelectorAll('#clients td:nth-child({number})')");
    page.run(&format!("return [...{cells}].map(it => it.textContent)"))
}

fn list_clients(page: &Browser, node: &Node, directory: &Path) {
    let _idle = node.client("etcdctl", "watch /idle", &directory.join("watch.log"));
    let are_dashboards = || {
        let addresses: Vec<String> = serde_json::from_value(column(page, 2)).unwrap();
        Vec::from_iter(addresses.iter().map(|it| it.ends_with(" (dashboard)")))
    };
    let all = json!({ "key": STANDARD.encode("\0"), "range_end": STANDARD.encode("\0") });
    wait_until("a read of all keys is named", || {
        node.v3("", "kv/range", all.clone());
        text(page, "#clients tbody").contains("(all keys)")
    });
    wait_until("the idle application is first, without prefixes", || {
        let [rates, watchers, prefixes] = [4, 7, 10].map(|number| column(page, number)[0].take());
        are_dashboards() == [false, true] && rates == "0" && watchers == "1" && prefixes == ""
    });
    for (field, expected) in [("requestsPerSecond", [true, false]), ("watchers", [false, true])] {
        click(page, &format!("#clients [name={field}]"));
        shows(page, "#clients [aria-pressed]", &field[..7]);
        wait_until(&format!("{field} sorts the rows"), || are_dashboards() == expected);
        page.screenshot("sorted-clients");
    }
}

/// The small deletions were seconds earlier, and have the larger sum.
fn find_the_largest_deletion(page: &Browser, node: &Node) {
    let deleted = node.delete_prefix("/large/");
    node.put("/later", "x");
    visit(page, "changes");
    shows(page, "#activity button", "Most deletions: 5 at");
    click(page, "#activity button");
    shows(page, "#changes tbody tr", &format!("{deleted} 5 keys deleted"));
}

fn group_names_without_separators(page: &Browser, node: &Node) {
    node.put_many(300, |at| format!("session_{at}"));
    node.put_many(100, |at| format!("job{at:04}/state"));
    visit(page, "usage?space=v3");
    shows(page, "#usage tbody tr", "session_ 300");
    shows(page, "#usage tbody tr:nth-child(2)", "job 100");
    click(page, "#usage tbody a");
    shows(page, "#usage h3", "300 keys");
}

fn show_leases(page: &Browser, node: &Node) {
    node.put_leased("/leased/a", 0xabc);
    node.put_leased("/leased/b", -2);
    node.v2("", "expiring", "value=x&ttl=9000");
    visit(page, "cluster");
    let ttl_keys = "const [head, first] = $('nodes').rows;
        const at = [...head?.cells ?? []].findIndex(cell => cell.textContent === 'TTL keys');
        return first?.cells[at].textContent";
    wait_until("leased keys count as expiring", || page.run(ttl_keys) == "3");

    visit(page, "leases");
    shows(page, "#leases tbody", "2 h 30 min 1 /leased/a");
    let ids = "return [...document.querySelectorAll('#leases td.lease')].map(it => it.innerText)";
    assert_eq!(page.run(ids), json!(["-000000000000002", "0000000000000abc"]));
    node.put("/leased/a", "detached");
    shows(page, "#leases tbody tr:last-child", "2 h 30 min 0");
    assert!(!text(page, "#leases").contains("/leased/a"));
    wait_until("a detached key no longer counts", || page.run(ttl_keys) == "2");

    for (ttl, expected) in [(89, "1 min 29 s"), (150, "2 min 30 s"), (90_061, "1 d 1 h 1 min 1 s")]
    {
        let grant = json!({ "ID": ttl, "TTL": ttl }).to_string();
        let granted = format!("#leases tr:has([href$='{ttl:016x}']) td:nth-child(3)");
        wait_until(expected, || {
            // This fails while the lease exists, and replaces it if it has expired.
            node.send("", "POST", "12379/v3/lease/grant", &grant);
            text(page, &granted) == expected
        });
    }
    page.screenshot("exact-leases");
    click(page, "#leases td.lease a");
    shows(page, "#leases", "-000000000000002 Expires in 2 h");
}
