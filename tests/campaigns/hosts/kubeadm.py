"""`kubeadm init` and two joins of the control plane, with our image in the place of etcd's."""

from contextlib import suppress

from deployment.helm_client import ERRORS, Etcd, Tls
from harness import figure, say, wait_for
from history import assert_kept
from hosts.kubernetes import PATCHES, Writer, boot, explained, printed, read
from hosts.lab import Lab

HOSTS = (1, 2, 3)


def run(lab: Lab) -> None:
    boot(lab, *HOSTS)
    with explained(lab), lab.network(1):
        lab.script("init", PATCHES)
        say("PASS kubeadm: init")
        lab.run(1, """cd /etc/kubernetes/pki && cp etcd/ca.crt /shared
            cp apiserver-etcd-client.crt /shared/tls.crt && cp apiserver-etcd-client.key /shared/tls.key""")
        writer = Writer("kubeadm", lambda: member(lab, 1))
        try:
            grow(lab, writer)
            lose_host(lab, writer)
        finally:
            writer.stop()
        writer.check(writer.acknowledged)
        figure("kubeadm: acknowledged writes checked", len(writer.acknowledged))
        (setting,) = printed("etcd/containers.md", "kubeadm", "yaml")
        used = lab.run(1, "cat /etc/kubeadm.yaml").replace('"', "").replace("/shared/", "")
        assert setting in used, f"the manual's setting is not the one that has run: {setting}"


def member(lab: Lab, host: int) -> Etcd:
    return Etcd(lambda: f"10.77.0.{host}", Tls(lab.shared, f"node{host}"), None)


def grow(lab: Lab, writer: Writer) -> None:
    for host in HOSTS[1:]:
        with writer.step(f"join node{host}"):
            lab.script("join", host, PATCHES)
    members = member(lab, 1).call("cluster/member/list")["members"]
    assert sorted(it["name"] for it in members if not it.get("isLearner")) == [f"node{n}" for n in HOSTS], members
    for host in HOSTS:
        pod = f"--namespace kube-system pod/etcd-node{host}"
        lab.run(1, f"kubectl wait {pod} --for=condition=Ready --timeout=3m")
        state = lab.run(1, f"kubectl get {pod} -o jsonpath='{{.spec.containers[0].image}} {{..restartCount}}'")
        assert state.startswith("gryadka:") and state.endswith(" 0"), state
        store, written = member(lab, host), dict(writer.acknowledged)
        assert_kept(f"node{host}", written, read(store, list(written)))


def lose_host(lab: Lab, writer: Writer) -> None:
    def has_quorum() -> bool:
        with suppress(*ERRORS):
            member(lab, 1).put("quorum", "yes")
            return True
        return False

    with writer.step("lose node3", allowed_failures=None):
        lab.cut(3)
        wait_for("a quorum", has_quorum, 1)
        lab.run(1, "kubectl create configmap after --from-literal=color=green")
        wait_for("node2's API server", lambda: not lab.attempt(2, "curl -fk https://node2:6443/readyz").returncode, 2)
        assert lab.run(1, "kubectl --server https://node2:6443 get configmap after -o jsonpath={.data.color}") == "green"
