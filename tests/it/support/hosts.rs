//! Three hosts for a test, which is itself a fourth.

use gryadka::perseus::lab::{Host, isolated};

/// Set in the process that may make hosts.
const INSIDE: &str = "TEST_HAS_HOSTS";

/// Runs the rest of the test of this name (`module::function`) in a process that has
/// the hosts.
pub fn with_hosts(test: &str, body: impl FnOnce([Host; 3])) {
    if std::env::var_os(INSIDE).is_some() {
        let hosts = Host::make(3).expect("root may make hosts");
        return body(hosts.try_into().expect("there are three"));
    }
    super::require_hosts();
    let mut command = isolated(std::env::current_exe().expect("the test's own path"));
    command.args(["--exact", test, "--nocapture"]);
    let output = command.env(INSIDE, "1").output().expect("setpriv and unshare");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    print!("{text}");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{text}{errors}");
    assert!(text.contains("1 passed"), "there is no test {test}: {text}");
}
