//! What a test needs from the machine.
//!
//! A test that lacks something fails at once with "cannot run here: REASON". Outside CI,
//! `bin/check` lists such tests instead of failing.
#![allow(dead_code, reason = "each test program uses a part of it")]

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::geteuid;

/// Looks for a program in `PATH`, unless its directory is given.
pub fn require(program: impl AsRef<Path>) -> PathBuf {
    let (program, path) = (program.as_ref(), env::var_os("PATH").unwrap_or_default());
    if program.components().count() > 1 {
        return program.into();
    }
    env::split_paths(&path)
        .map(|directory| directory.join(program))
        .find(|file| file.is_file())
        .unwrap_or_else(|| panic!("cannot run here: {} is not installed", program.display()))
}

/// Requires the programs that a shell command mentions.
pub fn require_for_script(script: &str) {
    for word in script.split([' ', '\n', '(']) {
        if ["certutil", "curl", "etcdctl", "openssl", "pk12util", "redis-cli", "ss"].contains(&word)
        {
            require(word);
        } else if word == "-xJf" {
            require("xz");
        }
    }
}

/// `unshare`, which runs its arguments as root, with mounts of their own.
pub fn with_own_mounts() -> Command {
    let unshare = || {
        let mut command = Command::new(require("unshare"));
        command.arg("--mount").args((!geteuid().is_root()).then_some("--map-root-user"));
        command
    };
    require_namespaces(unshare().arg("true"));
    unshare()
}

/// Requires what the laboratory's hosts are made of.
pub fn require_hosts() {
    for program in ["setpriv", "unshare", "ip", "iptables", "iptables-restore"] {
        require(program);
    }
    require_namespaces(&mut lab::faults::isolated("true"));
}

fn require_namespaces(probe: &mut Command) {
    let works = probe.output().is_ok_and(|output| output.status.success());
    assert!(works, "cannot run here: this user may not create namespaces");
}

/// Requires that strace may attach to a process that it has not started.
pub fn require_ptrace() {
    let scope = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    let highest = if geteuid().is_root() { 2 } else { 0 };
    let is_allowed = scope.trim().parse().unwrap_or(0) <= highest;
    assert!(is_allowed, "cannot run here: kernel.yama.ptrace_scope forbids tracing");
}

/// Lets libfaketime's variables set the wall clock of a program. The library lies beside the
/// installed `faketime`, or in the tree that `bin/check` has unpacked.
pub fn with_fake_wall_clock(command: &mut Command) -> &mut Command {
    let prefix = require("faketime").parent().and_then(Path::parent).unwrap().to_owned();
    let file = format!("lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    let found = [prefix.join(&file), prefix.join("tree/usr").join(&file)]
        .into_iter()
        .find(|it| it.exists());
    command.env("LD_PRELOAD", found.expect("cannot run here: libfaketime is not installed"));
    command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("FAKETIME_FORCE_MONOTONIC_FIX", "0")
}
