//! docs/etcd/three-hosts.md, from its certificates to an undo in a browser.
//!
//! The commands run as printed, but a directory stands for each host's files, and the test starts the
//! members instead of systemd. The package's campaign follows the guide with ssh and systemd.

use std::fs;

use lab::faults::Host;

use super::*;
use crate::support::hosts::with_hosts;
use crate::support::{directory, require_for_script, wait_for_end};

const GUIDE: &str = include_str!("../../../../docs/etcd/three-hosts.md");
const PACKAGED_SETTINGS: &str = include_str!("../../../../configs/gryadka-etcd.default");
const SETTINGS_FILE: &str = "etc/default/gryadka-etcd";

/// What each shell begins with. The files of a host lie in `~/ADDRESS`.
const PREAMBLE: &str = include_str!("guide/preamble.sh");

/// All blocks of commands in a step, with the addresses of the test's hosts.
fn blocks<const COUNT: usize>(step: u8) -> [String; COUNT] {
    let section = GUIDE.split("\n## ").find(|it| it.starts_with(&format!("{step}. ")));
    let scripts = section.expect("the step").split("```").filter_map(|it| it.strip_prefix("sh\n"));
    let scripts: Vec<String> = scripts.map(|it| it.replace("10.0.0.", "198.18.0.")).collect();
    scripts.try_into().expect("the test runs each block of the step")
}

/// Runs a script in a new shell of the user who has this home directory, and returns its output.
#[track_caller]
fn run(home: &Path, script: &str) -> String {
    let mut shell = Command::new(require("bash"));
    shell.args(["-ec", &format!("{PREAMBLE}{script}")]).current_dir(home).env_clear();
    shell.env("PATH", format!("{}:{}", program("").display(), std::env::var("PATH").unwrap()));
    shell.env("HOME", home).env("GRYADKA_TIMEOUT", "100s").env("GRYADKA_REQUEST_TIMEOUT", "25s");
    shell.env("ETCDCTL_DIAL_TIMEOUT", "100s").env("ETCDCTL_COMMAND_TIMEOUT", "100s");
    let mut shell = start(shell, &home.join("shell.log"));
    assert!(wait_for_end(&mut shell).success(), "{script}\n{}", shell.log());
    shell.log()
}

/// Does what the package's service does, with the host's files below `root`.
fn start_member(host: &Host, root: &Path) -> Process {
    fs::create_dir_all(root.join("var/log/gryadka-etcd")).unwrap();
    let settings = fs::read_to_string(root.join(SETTINGS_FILE)).unwrap();
    let settings = settings.replace("=/", &format!("={}/", root.display()));
    let lines = settings.lines().filter(|line| !line.starts_with('#'));
    let mut command = host.command(program("gryadka-etcd"));
    command.current_dir(root).envs(lines.filter_map(|line| line.split_once('=')));
    start(command, &root.join("member.log"))
}

/// Follows steps 1 to 3.
fn set_up_cluster(hosts: &[Host; 3], home: &Path) -> [Process; 3] {
    let [certificates] = blocks::<1>(1);
    let [configure, connect] = blocks::<2>(2);
    let [add_user] = blocks::<1>(3);
    for host in hosts {
        let file = home.join(&host.address).join(SETTINGS_FILE);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, PACKAGED_SETTINGS).unwrap();
    }
    run(home, &certificates);
    run(home, &configure);
    let members = hosts.each_ref().map(|host| start_member(host, &home.join(&host.address)));
    for host in hosts {
        let ready = format!("http://{}:2381/readyz", host.address);
        wait_until("it serves", || request("GET", &ready, None).is_ok_and(|it| it.status == 200));
    }
    run(home, &connect);
    run(home, &add_user);
    members
}

fn only_certified_users_are_served(home: &Path, url: &str) {
    let put = json!({ "success": [{ "request_put": pair("/other", "x") }] });
    let script = format!(
        r#"send() {{ curl -sS --cacert ca.pem -H content-type:application/json "$@"; }}
        send --cert app.pem --key app.key -d '{put}' {url}/v3/kv/txn
        send --cert app.pem --key app.key {url}/clients | grep "the role root"
        if send {url}/; then exit 1; fi"#
    );
    let output = run(home, &script);
    assert!(output.contains("permission denied"), "{output}");
}

/// Only the other members have the first one as a client, which asks them in the operator's name.
fn all_members_report_their_clients(page: &Browser, first: &Host) {
    click(page, "#to-clients");
    shows(page, "#clients", &format!("operator {}", first.address));
    wait_until("no member is left out", || !text(page, "#clients").contains("not included"));
}

fn dead_members_are_shown_as_dead(page: &Browser, [_first, second, third]: [Process; 3]) {
    click(page, "#to-cluster");
    shows(page, "#summary", "3 of 3 nodes up");
    drop(third);
    shows(page, "#nodes", "m3 ✕ unreachable");
    shows(page, "#summary", "2 of 3 nodes up");
    drop(second);
    shows(page, "#summary", "0 of 3 nodes up, 1 running but not serving");
}

#[test]
fn a_browser_with_a_certificate_restores_a_key() {
    require_for_script("certutil curl etcdctl openssl pk12util");
    require("chromium");
    require("chromedriver");
    let name = "monitoring::dashboard::guide::a_browser_with_a_certificate_restores_a_key";
    with_hosts(name, |hosts| {
        let (operator, desktop) = (directory(), directory());
        let (home, desktop) = (operator.path(), desktop.path());
        let members = set_up_cluster(&hosts, home);
        let url = format!("https://{}:8200", hosts[0].address);
        only_certified_users_are_served(home, &url);

        let ([export, import], [delete, read]) = (blocks::<2>(6), blocks::<2>(7));
        run(home, &export);
        for file in ["ca.pem", "operator.p12", "operator-password"] {
            fs::copy(home.join("cluster").join(file), desktop.join(file)).unwrap();
        }
        run(desktop, &import);
        run(home, &delete);

        let page = Browser::open_with_certificate(&url, desktop);
        shows(&page, "#viewer", "served by m1 to operator");
        keep_notices(&page);
        click(&page, "#to-changes");
        shows(&page, "#changes tbody tr", "deleted /app/color");
        shows(&page, "#changes [name=undo]", "Restore");
        click(&page, "#changes [name=undo]");
        shows(&page, "#question ins", "green");
        commit(&page, "#accept", "Restored /app/color.");
        let output = run(home, &read);
        assert!(output.ends_with("/app/color\ngreen\n"), "{output}");

        let audit_log = home.join(&hosts[0].address).join("var/log/gryadka-etcd/audit.log");
        wait_until("the audit log names the operator", || {
            let log = fs::read_to_string(&audit_log).unwrap();
            let mut lines = log.lines().filter_map(|line| line.parse::<Value>().ok());
            lines.any(|line| line["user"] == "operator" && line["keys"][0]["key"] == "/app/color")
        });
        all_members_report_their_clients(&page, &hosts[0]);
        logins::keep_a_certificate(&page);
        dead_members_are_shown_as_dead(&page, members);
    });
}
