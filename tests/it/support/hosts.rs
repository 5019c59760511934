//! Three hosts for a test, which is itself a fourth.

use lab::faults::{Host, isolated};

use super::{directory, program, start, wait_for_end};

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

/// Runs a bash script in an empty directory, and returns its output. It has a network of its own,
/// so it may use default ports, and its processes end with it. `$ROOT` is the repository.
#[track_caller]
pub fn run_on_own_host(script: &str) -> String {
    super::require_hosts();
    super::require_for_script(script);
    let dir = directory();
    let mut shell = isolated("bash");
    shell.args(["-ec", &format!("ip link set lo up\n{script}")]).current_dir(&dir).env_clear();
    shell.env("PATH", format!("{}:{}", program("").display(), std::env::var("PATH").unwrap()));
    shell.env("ROOT", env!("CARGO_MANIFEST_DIR"));
    shell.env("GRYADKA_TIMEOUT", "100s").env("GRYADKA_REQUEST_TIMEOUT", "25s");
    shell.env("ETCDCTL_DIAL_TIMEOUT", "100s").env("ETCDCTL_COMMAND_TIMEOUT", "100s");
    let mut shell = start(shell, &dir.path().join("log"));
    assert!(wait_for_end(&mut shell).success(), "{}", shell.log());
    shell.log()
}
