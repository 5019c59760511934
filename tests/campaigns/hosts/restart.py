"""Under systemd, a rolling restart stops at the first host that a bad setting keeps out."""

import time

from harness import say, wait_for
from hosts import guides
from hosts.guides import ETCD_SHELL, MEMBERS, OPERATOR
from hosts.lab import Lab
from hosts.package import GUIDE, writing

SETTINGS = "/etc/default/gryadka-etcd"
# The commands that each host runs just before its restart.
MISTAKES = {
    "a wrong allowed name": f"echo ETCD_PEER_CERT_ALLOWED_CN=members >>{SETTINGS}",
    "a wrong certificate": f"""cd /etc/gryadka-etcd
        openssl req -x509 -key member.key -subj /CN=member -out wrong.pem
        echo ETCD_PEER_CERT_FILE=$PWD/wrong.pem >>{SETTINGS}""",
    "a closed peer port": "iptables -A INPUT -p tcp --dport 2380 -j REJECT",
    "no network": "for n in 1 2 3; do iptables -A OUTPUT -d 10.77.0.$n -j DROP; done",
    # With self-repair, the member would fetch the data and serve. The token gives it other IDs
    # than the cluster has, as after a restore, so that it waits instead of exiting.
    "a wrong data directory": f"""sed -i /SELF_REPAIR/s/true/false/ {SETTINGS}
        printf 'ETCD_%s\\n' DATA_DIR=/var/lib/gryadka-etcd/typo INITIAL_CLUSTER_TOKEN=old >>{SETTINGS}""",
}
# Step 3 of etcd/upgrade.md. It records each return of systemctl, which alone must hold the loop.
LOOP = """for n in 1 2 3; do
  ssh root@10.77.0.$n 'bash -e /shared/mistake && systemctl restart gryadka-etcd'
  echo $n >>/shared/restarted
  gryadkactl status --wait 30s
done
echo done >>/shared/restarted
"""
# Longer than a member waits for peers that are not running.
HELD_SECONDS = 45


def show(lab: Lab, host: int, name: str) -> str:
    return lab.run(host, f"systemctl show -P {name} gryadka-etcd")


def restarted(lab: Lab) -> list[str]:
    return (lab.shared / "restarted").read_text().split()


def roll_out(lab: Lab, mistake: str) -> None:
    first, *others = MEMBERS
    before = {host: show(lab, host, "InvocationID") for host in MEMBERS}
    lab.run(first, f"cp {SETTINGS} /root/settings")
    (lab.shared / "mistake").write_text(MISTAKES[mistake])
    (lab.shared / "restarted").write_text("")
    (lab.shared / "loop").write_text(ETCD_SHELL + LOOP)
    lab.run(OPERATOR, "systemd-run --unit loop --collect bash -e /shared/loop")
    wait_for("the first restart", lambda: show(lab, first, "InvocationID") != before[first], 1)

    deadline = time.monotonic() + HELD_SECONDS
    while time.monotonic() < deadline:
        assert not restarted(lab), f"a member with {mistake} is ready"
        for host in others:
            put = f"ETCDCTL_ENDPOINTS=https://10.77.0.{host}:2379 etcdctl put /still serving"
            # The first host may have been the leader.
            lab.run(OPERATOR, f"{ETCD_SHELL}{put} || {put}")
    assert all(show(lab, host, "InvocationID") == before[host] for host in others)
    assert show(lab, first, "ActiveState") == "activating"
    assert show(lab, first, "NRestarts") == "0", "the member has exited or was killed"
    status = show(lab, first, "StatusText")
    assert status.startswith("not ready: "), status
    say(f"with {mistake}, the loop waits at host {first}, whose status is: {status}")


def mend(lab: Lab) -> None:
    (lab.shared / "mistake").write_text("")
    lab.run(MEMBERS[0], f"cp /root/settings {SETTINGS}; iptables -F")
    # systemd merges this job with the loop's, so both return once the member is ready.
    lab.run(MEMBERS[0], "systemctl restart gryadka-etcd", seconds=120)
    wait_for("the loop to finish", lambda: "done" in restarted(lab), 1, seconds=240)
    assert restarted(lab) == [*map(str, MEMBERS), "done"], restarted(lab)


def start_cold(lab: Lab) -> None:
    for host in MEMBERS:
        lab.run(host, "systemctl stop gryadka-etcd")
    for host in MEMBERS:
        lab.run(host, "systemctl start gryadka-etcd", seconds=60)
    lab.run(OPERATOR, ETCD_SHELL + "gryadkactl status --wait 60s")


def run(lab: Lab) -> None:
    lab.up(*MEMBERS, OPERATOR)
    guides.install(lab)
    guides.follow(lab, GUIDE, "[12]")
    get = "etcdctl get --print-value-only"
    with writing(lab, "gryadka-etcd after restarts", ETCD_SHELL, "etcdctl put", get):
        for mistake in MISTAKES:
            roll_out(lab, mistake)
            mend(lab)
        start_cold(lab)
