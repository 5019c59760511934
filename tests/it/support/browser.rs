//! Pages as people see and use them, in a real browser. It is told what to do over
//! WebDriver, which is JSON over HTTP: the crates for it would bring a second HTTP client
//! with its runtime.

use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use gryadka::perseus::cluster::Process;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{request, require, start, wait_until};

/// What a reference to an element is called (WebDriver, 12.1).
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// A browser with one page; it ends when the test is done with it.
pub struct Browser {
    /// Where it takes commands.
    session: String,
    _driver: Process,
    _profile: TempDir,
}

impl Browser {
    /// Opens a page.
    pub fn open(url: &str) -> Browser {
        let profile = super::directory();
        let mut command = Command::new(require("chromedriver"));
        // Browsers leave files where temporary ones are.
        command.arg("--port=0").env("TMPDIR", profile.path());
        let driver = start(command, &profile.path().join("driver.log"));
        let mut port = None;
        wait_until("the browser's driver listens", || {
            let log = driver.log();
            let told = log.lines().find_map(|line| line.split_once("successfully on port "));
            port = told.map(|(_, port)| port.trim_end_matches('.').to_owned());
            port.is_some()
        });
        let sessions = format!("http://127.0.0.1:{}/session", port.expect("it was told"));
        let directory = format!("--user-data-dir={}", profile.path().join("profile").display());
        let arguments = [
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-background-networking",
            "--disable-component-update",
            "--window-size=1280,1000",
            &directory,
        ];
        let wanted = json!({ "capabilities": { "alwaysMatch": {
            "goog:chromeOptions": { "args": arguments, "binary": require("chromium") },
            "goog:loggingPrefs": { "browser": "ALL" },
        } } });
        let id = ask("POST", &sessions, &wanted)["sessionId"].clone();
        let session = format!("{sessions}/{}", id.as_str().expect("an id"));
        let browser = Browser { session, _driver: driver, _profile: profile };
        browser.go(url);
        browser
    }

    /// Opens another page.
    pub fn go(&self, url: &str) {
        self.command("url", &json!({ "url": url }));
    }

    /// Saves `NAME.png` in the directory that `SCREENSHOTS` names, if that is set.
    pub fn screenshot(&self, name: &str) {
        let Some(directory) = std::env::var_os("SCREENSHOTS") else { return };
        let image = request("GET", &format!("{}/screenshot", self.session), None).unwrap().json();
        let image = STANDARD.decode(image["value"].as_str().expect("an image")).unwrap();
        std::fs::write(Path::new(&directory).join(format!("{name}.png")), image).unwrap();
    }

    fn command(&self, path: &str, what: &Value) -> Value {
        ask("POST", &format!("{}/{path}", self.session), what)
    }

    /// The page as it is now, as HTML.
    pub fn content(&self) -> String {
        let content = self.run("return document.documentElement.outerHTML");
        content.as_str().expect("a text").to_owned()
    }

    /// Runs a script in the page; what it returns.
    pub fn run(&self, script: &str) -> Value {
        self.command("execute/sync", &json!({ "script": script, "args": [] }))
    }

    /// What the page has said on its console since it was asked last.
    pub fn console(&self) -> Vec<String> {
        let lines = self.command("se/log", &json!({ "type": "browser" }));
        let lines = lines.as_array().expect("lines").iter();
        let lines = lines.map(|line| line["message"].as_str().unwrap_or_default().to_owned());
        // Chromium's own pages log here too.
        lines.filter(|line| !line.starts_with("chrome://")).collect()
    }

    fn element(&self, selector: &str) -> String {
        let found = self.command("element", &json!({ "using": "css selector", "value": selector }));
        format!("element/{}", found[ELEMENT].as_str().expect("an element"))
    }

    /// Clicks on the first element that a selector of CSS fits, as a person would: it must
    /// be visible.
    pub fn click(&self, selector: &str) {
        self.command(&format!("{}/click", self.element(selector)), &json!({}));
    }

    /// Gives a field another text.
    pub fn fill(&self, selector: &str, text: &str) {
        let element = self.element(selector);
        self.command(&format!("{element}/clear"), &json!({}));
        self.command(&format!("{element}/value"), &json!({ "text": text }));
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = request("DELETE", &self.session, None);
    }
}

/// What a command of WebDriver is answered with.
fn ask(method: &str, url: &str, what: &Value) -> Value {
    let body = what.to_string();
    let answer = request(method, url, Some(("application/json", body.as_bytes())));
    let answer = answer.unwrap_or_else(|error| panic!("{url}: {error}"));
    assert_eq!(answer.status, 200, "{url} {what}: {}", answer.text());
    answer.json()["value"].take()
}
