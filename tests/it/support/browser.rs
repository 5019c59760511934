//! Pages as people see and use them, in a real browser. It is told what to do over
//! WebDriver, which is JSON over HTTP: the crates for it would bring a second HTTP client
//! with its runtime.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use load::cluster::{Process, ends_with_stdin};
use serde_json::{Value, json};

use super::{get, request, require, start, wait_until};

/// What a reference to an element is called (WebDriver, 12.1).
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// The browser that the tests of this process share. Starting it takes longer than most tests use it.
static CHROMIUM: OnceLock<Mutex<Chromium>> = OnceLock::new();

struct Chromium {
    /// Where it takes commands.
    session: String,
    /// The window that it started with. Closing the last one would end the session.
    first_window: Value,
    /// The window to which commands go.
    current_window: Value,
    /// The lines on the consoles of all windows that no test has taken yet.
    console: Vec<String>,
    /// A static is never dropped, so those of the shared browser end when this process does.
    _driver: Process,
    _cleaner: Child,
}

impl Chromium {
    /// A session has one current window, so the tests take turns for each command.
    fn lock(own: Option<&Mutex<Chromium>>) -> MutexGuard<'_, Chromium> {
        let start = || Mutex::new(Chromium::start(&super::directory().keep(), None));
        let chromium = own.unwrap_or_else(|| CHROMIUM.get_or_init(start));
        // One failed test must not fail the others.
        chromium.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `profile` is removed afterwards. With a `certified_site`, it is also the home directory, and
    /// the browser gives that site its client certificate without asking.
    fn start(profile: &Path, certified_site: Option<&str>) -> Chromium {
        let (driver, binary) = (require("chromedriver"), require("chromium"));
        let mut cleaner = Command::new("/bin/sh");
        cleaner.args(["-c", r#"read _; sleep 1; rm -rf "$0""#]).arg(profile).process_group(0);
        cleaner.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let cleaner = cleaner.spawn().expect("a shell");
        // As root, Chromium would raise its priority, and starve the nodes of other tests.
        let mut command = ends_with_stdin(require("setpriv"));
        command.args(rustix::process::geteuid().is_root().then_some("--bounding-set=-sys_nice"));
        command.arg(driver);
        // Browsers leave files where temporary ones are.
        command.arg("--port=0").env("TMPDIR", profile);
        let mut preferences = json!({});
        if let Some(site) = certified_site {
            command.env("HOME", profile).env_remove("XDG_DATA_HOME");
            let choices =
                &mut preferences["profile.content_settings.exceptions.auto_select_certificate"];
            choices[format!("{site},*")] = json!({ "setting": { "filters": [{}] } });
        }
        let driver = start(command, &profile.join("driver.log"));
        let mut port = None;
        wait_until("the browser's driver listens", || {
            let log = driver.log();
            let told = log.lines().find_map(|line| line.split_once("successfully on port "));
            port = told.map(|(_, port)| port.trim_end_matches('.').to_owned());
            port.is_some()
        });
        let sessions = format!("http://127.0.0.1:{}/session", port.expect("it was told"));
        let directory = format!("--user-data-dir={}", profile.join("profile").display());
        let arguments = [
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-background-networking",
            "--disable-component-update",
            "--no-proxy-server",
            // Each window would otherwise render parts of its toolbar as further pages.
            "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,\
             InitialWebUI,WebUIReloadButton,PreloadTopChromeWebUI,SpareRendererForSitePerProcess",
            &directory,
        ];
        let wanted = json!({ "capabilities": { "alwaysMatch": {
            "goog:chromeOptions": { "args": arguments, "binary": binary, "prefs": preferences },
            "goog:loggingPrefs": { "browser": "ALL" },
        } } });
        let id = ask("POST", &sessions, &wanted)["sessionId"].clone();
        let session = format!("{sessions}/{}", id.as_str().expect("an id"));
        let first_window = get(&format!("{session}/window")).json()["value"].take();
        let (current_window, console) = (first_window.clone(), Vec::new());
        Chromium {
            session,
            first_window,
            current_window,
            console,
            _driver: driver,
            _cleaner: cleaner,
        }
    }

    fn command(&self, path: &str, what: &Value) -> Value {
        ask("POST", &format!("{}/{path}", self.session), what)
    }

    fn switch_to(&mut self, window: &Value) {
        if self.current_window != *window {
            self.command("window", &json!({ "handle": window }));
            self.current_window = window.clone();
        }
    }
}

/// A window of the browser with one page; it closes when the test is done with it.
pub struct Browser {
    window: Value,
    /// The hosts of the pages that it has opened. Each test has addresses of its own.
    hosts: Mutex<Vec<Option<String>>>,
    /// `None` for a window of the shared browser.
    own: Option<Mutex<Chromium>>,
}

impl Browser {
    /// Opens a page.
    pub fn open(url: &str) -> Browser {
        Browser::open_in(None, url)
    }

    /// Opens a site in a browser of its own, which uses the authorities and the client certificate
    /// that have been imported in the directory `home`. The directory is removed afterwards.
    pub fn open_with_certificate(site: &str, home: &Path) -> Browser {
        Browser::open_in(Some(Mutex::new(Chromium::start(home, Some(site)))), site)
    }

    fn open_in(own: Option<Mutex<Chromium>>, url: &str) -> Browser {
        let window = {
            let mut chromium = Chromium::lock(own.as_ref());
            let first_window = chromium.first_window.clone();
            chromium.switch_to(&first_window);
            chromium.command("window/new", &json!({ "type": "window" }))["handle"].take()
        };
        let browser = Browser { window, hosts: Mutex::default(), own };
        browser.command("window/rect", &json!({ "width": 1280, "height": 1000 }));
        browser.go(url);
        browser
    }

    fn focus(&self) -> MutexGuard<'_, Chromium> {
        let mut chromium = Chromium::lock(self.own.as_ref());
        chromium.switch_to(&self.window);
        chromium
    }

    /// Opens another page.
    pub fn go(&self, url: &str) {
        self.hosts.lock().unwrap().push(host_of(url));
        self.command("url", &json!({ "url": url }));
    }

    /// Loads the page again.
    pub fn reload(&self) {
        self.command("refresh", &json!({}));
    }

    /// Gives the page the screen of a small phone, which is narrower than a window can be.
    pub fn emulate_phone(&self) {
        let screen = json!({ "width": 320, "height": 640, "deviceScaleFactor": 1, "mobile": true });
        let command = json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": screen });
        self.command("goog/cdp/execute", &command);
    }

    /// Saves `NAME.png` in the directory that `SCREENSHOTS` names, if that is set.
    pub fn screenshot(&self, name: &str) {
        let Some(directory) = std::env::var_os("SCREENSHOTS") else { return };
        let chromium = self.focus();
        let image = get(&format!("{}/screenshot", chromium.session)).json();
        let image = STANDARD.decode(image["value"].as_str().expect("an image")).unwrap();
        std::fs::write(Path::new(&directory).join(format!("{name}.png")), image).unwrap();
    }

    fn command(&self, path: &str, what: &Value) -> Value {
        self.focus().command(path, what)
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
        let mut chromium = self.focus();
        let lines = chromium.command("se/log", &json!({ "type": "browser" }));
        let lines = lines.as_array().expect("lines").iter();
        let lines = lines.map(|line| line["message"].as_str().unwrap_or_default().to_owned());
        // Chromium's own pages log here too.
        chromium.console.extend(lines.filter(|line| !line.starts_with("chrome://")));
        // A line begins with the URL that has caused it. One without a host may be anybody's.
        let mut hosts = self.hosts.lock().unwrap();
        // A link may have led to another host.
        let current = get(&format!("{}/url", chromium.session)).json();
        hosts.push(host_of(current["value"].as_str().expect("a URL")));
        let is_own = |line: &mut String| {
            let host = host_of(line.split(' ').next().unwrap_or_default());
            host.is_none() || hosts.contains(&host)
        };
        chromium.console.extract_if(.., is_own).collect()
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

    /// Presses keys one after another, wherever the focus is.
    pub fn press(&self, keys: &str) {
        let stroke = |key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let strokes: Vec<_> = keys.chars().flat_map(stroke).collect();
        let keyboard = json!({ "type": "key", "id": "keyboard", "actions": strokes });
        self.command("actions", &json!({ "actions": [keyboard] }));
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
        let mut chromium = Chromium::lock(self.own.as_ref());
        chromium.current_window = Value::Null;
        let (url, window) =
            (format!("{}/window", chromium.session), json!({ "handle": self.window }));
        let switched =
            request("POST", &url, Some(("application/json", window.to_string().as_bytes())));
        if switched.is_ok_and(|response| response.status == 200) {
            let _ = request("DELETE", &url, None);
        }
    }
}

/// The host of a URL, or the path of a local file.
fn host_of(url: &str) -> Option<String> {
    let url = url::Url::parse(url).ok()?;
    let host = if url.scheme() == "file" { url.path() } else { url.host_str()? };
    Some(host.to_owned())
}

/// What a command of WebDriver is answered with.
fn ask(method: &str, url: &str, what: &Value) -> Value {
    let body = what.to_string();
    let answer = request(method, url, Some(("application/json", body.as_bytes())));
    let answer = answer.unwrap_or_else(|error| panic!("{url}: {error}"));
    assert_eq!(answer.status, 200, "{url} {what}: {}", answer.text());
    answer.json()["value"].take()
}
