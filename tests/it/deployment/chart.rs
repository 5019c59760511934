//! The Helm chart's commands on a pod's volume, without Kubernetes.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::hosts::run_on_own_host;
use crate::support::{directory, program};

/// Starts a pod whose server is `echo`, and returns what it prints. The namespace is no valid name,
/// so no peer is ever asked.
fn start(pod: &Path, protocol: &str, forgets_users: bool) -> Result<String, String> {
    fs::write(pod.join("users"), "").unwrap();
    let settings = format!(
        "chart --name=g --namespace=^ --protocol={protocol} --scheme=http --replicas=1 \
         --restores=false --forgets-users={forgets_users} --files=. --secrets=. --volume=. \
         --scratch=. start 0 -- sh -c"
    );
    let mut command = Command::new(program("gryadkactl"));
    command.args(settings.split(' ')).args(["echo $ETCD_ROOT_PASSWORD_FILE $@", "sh"]);
    let output = command.current_dir(pod).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

fn mount_passwords(pod: &Path) {
    fs::create_dir(pod.join("passwords")).unwrap();
    fs::write(pod.join("passwords/root"), "secret").unwrap();
}

#[test]
fn a_raft_pod_with_users_has_its_server_require_them() {
    let pod = directory();
    mount_passwords(pod.path());
    assert!(
        start(pod.path(), "raft", false)
            .unwrap()
            .starts_with("./passwords/root --initial-cluster=g-0=")
    );
}

#[test]
fn a_volume_is_served_only_with_its_users_and_its_protocol() {
    let pod = directory();
    mount_passwords(pod.path());
    // A pod that may start goes on to its cluster file, which cannot have this namespace.
    let may_start =
        |forgets| start(pod.path(), "caspaxos", forgets).unwrap_err().contains("not a host");
    assert!(may_start(false));
    fs::remove_dir_all(pod.path().join("passwords")).unwrap();
    assert!(start(pod.path(), "caspaxos", false).unwrap_err().contains("auth.forgetUsers"));
    assert!(may_start(true));
    fs::create_dir(pod.path().join("caspaxos")).unwrap();
    assert!(start(pod.path(), "raft", false).unwrap_err().contains("the other protocol"));
}

/// The pod's files change only when the hook patches the pod, as under a kubelet.
#[test]
fn a_caspaxos_pod_has_the_new_users_when_the_hook_ends() {
    run_on_own_host(include_str!("chart/a_caspaxos_pod_has_the_new_users_when_the_hook_ends.sh"));
}
