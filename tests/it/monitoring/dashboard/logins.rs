//! Logging in and out, and what is left of a login that has ended.

use super::*;

fn log_in(page: &Browser, name: &str, password: &str) {
    shows(page, "#login", "Log in");
    page.fill("#user", name);
    page.fill("#password", password);
    page.press(ENTER);
}

/// Waits for the login form, and checks that the page has kept neither keys nor credentials.
fn is_cleared(page: &Browser, words: &str) {
    shows(page, "#login", words);
    assert!(!page.content().contains("shop"), "{}", page.content());
    let kept = "return [sessionStorage.length, localStorage.length, document.cookie, viewer]";
    assert_eq!(page.run(kept), json!([0, 0, "", null]));
    assert_eq!(text(page, "nav"), "");
}

fn log_out(page: &Browser) {
    shows(page, "#log-out", "Log out");
    page.click("#log-out");
    is_cleared(page, "You have logged out.");
}

/// Begins and ends as root.
pub fn switch_users(page: &Browser, node: &Node) {
    log_out(page);
    page.reload();
    is_cleared(page, "Log in");
    log_in(page, "ann", "second");
    shows(page, "#login", "The name or the password is wrong.");
    page.screenshot("login");
    log_in(page, "ann", "first");
    shows(page, "#list tbody", "shop/b");
    let stored = "return [sessionStorage.length, localStorage.length, document.cookie]";
    assert_eq!(page.run(stored), json!([0, 0, ""]));
    page.reload();
    log_in(page, "ann", "first");
    shows(page, "#viewer", "to ann");
    visit(page, "keys?in=v3&key=shop/b");
    shows(page, "#detail pre", "y");
    page.screenshot("logged-in");
    log_out(page);
    assert_eq!(page.run("return location.hash"), "");
    log_in(page, "root", "secret");
    shows(page, "#viewer", "to root");
    leave_no_names_in_the_history(page);

    // Other clients still get the challenge, which some wait for before they send a password.
    let challenges = |headers: &[&str]| {
        let mut curl = Command::new(require("curl"));
        curl.args(["-si", "--noproxy", "*"]).args(headers);
        let output = curl.arg(format!("http://{}:18200/nodes", node.host)).output().unwrap();
        let response = String::from_utf8(output.stdout).unwrap();
        assert!(response.starts_with("HTTP/1.1 401"), "{response}");
        response.contains("Basic realm")
    };
    assert!(challenges(&[]) && !challenges(&["-H", "x-requested-with: gryadka-dashboard"]));
}

/// Goes back once at the login form, and once as the next user. It begins and ends as root.
fn leave_no_names_in_the_history(page: &Browser) {
    let go_back = || {
        let entry = page.run("return navigation.currentEntry.index");
        page.run("history.back()");
        wait_until("it has gone back", || {
            page.run("return navigation.currentEntry.index") != entry
        });
        wait_until("the fragment is gone", || page.run("return location.hash") == "");
    };
    ["a", "b", "c"].iter().for_each(|key| visit(page, &format!("keys?prefix=shopping/{key}")));
    log_out(page);
    go_back();
    log_in(page, "ann", "first");
    shows(page, "#viewer", "to ann");
    go_back();
    log_out(page);
    log_in(page, "root", "secret");
    shows(page, "#viewer", "to root");
}

/// `end` ends bob's login, while he has unsaved text.
pub fn end_a_login(page: &Browser, node: &Node, end: impl Fn()) {
    page.go(&format!("http://bob:second@{}:18200/", node.host));
    shows(page, "#viewer", "to bob");
    edit(page, "v3", "shop/b");
    page.press("shop");
    end();
    is_cleared(page, "Your login has ended.");
    page.screenshot("login-ended");
    log_in(page, "root", "secret");
    shows(page, "#detail pre", "y");
}

pub fn take_any_name_and_password(page: &Browser, etcd: &Node) {
    let (name, password) = (format!("zoë:{MARKUP}"), "pä:ss %3A");
    etcd.v3("root:secret", "auth/user/add", json!({ "name": name, "password": password }));
    page.go(&format!("http://root:secret@{}:18200/", etcd.host));
    log_out(page);
    log_in(page, &name, password);
    shows(page, "#viewer", &format!("to {name}"));
    etcd.v3("root:secret", "auth/user/delete", json!({ "name": name }));
    is_cleared(page, "Your login has ended.");
}

/// A user with a certificate can reach the form, and go back from it.
pub fn keep_a_certificate(page: &Browser) {
    shows(page, "#log-out", "Switch user");
    page.click("#log-out");
    is_cleared(page, "To go on with your certificate");
    page.reload();
    shows(page, "#viewer", "to operator");
}
