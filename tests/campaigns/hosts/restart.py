"""Under systemd, a rolling restart stops at the first host that a bad setting keeps out."""

import time

from harness import say, wait_for
from hosts import guides
from hosts.guides import ETCD_SHELL, MEMBERS, OPERATOR
from hosts.lab import Lab
from hosts.package import GUIDE, writing

SETTINGS = "/etc/default/gryadka-etcd"
TYPO = "ETCD_PEER_CERT_ALLOWED_CN=members"
# Step 3 of upgrade.md. It records each return of systemctl, which alone must hold the loop.
LOOP = """for n in 1 2 3; do
  ssh root@10.77.0.$n systemctl restart gryadka-etcd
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


def roll_out_a_typo(lab: Lab) -> None:
    first, *others = MEMBERS
    before = {host: show(lab, host, "InvocationID") for host in MEMBERS}
    for host in MEMBERS:
        lab.run(host, f"echo {TYPO} >>{SETTINGS}")
    (lab.shared / "restarted").write_text("")
    (lab.shared / "loop").write_text(ETCD_SHELL + LOOP)
    lab.run(OPERATOR, "systemd-run --unit loop --collect bash -e /shared/loop")
    wait_for("the first restart", lambda: show(lab, first, "InvocationID") != before[first], 1)

    deadline = time.monotonic() + HELD_SECONDS
    while time.monotonic() < deadline:
        assert not restarted(lab), "systemd was told that a rejected member is ready"
        for host in others:
            put = f"ETCDCTL_ENDPOINTS=https://10.77.0.{host}:2379 etcdctl put /still serving"
            # The first host may have been the leader.
            lab.run(OPERATOR, f"{ETCD_SHELL}{put} || {put}")
    assert all(show(lab, host, "InvocationID") == before[host] for host in others)
    assert show(lab, first, "ActiveState") == "activating"
    assert show(lab, first, "NRestarts") == "0", "the member has exited or was killed"
    status = show(lab, first, "StatusText")
    assert status.startswith("not ready: "), status
    say(f"the loop waits at host {first}, whose status is: {status}")


def mend(lab: Lab) -> None:
    for host in MEMBERS:
        lab.run(host, f"sed -i '/^{TYPO}$/d' {SETTINGS}")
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
        roll_out_a_typo(lab)
        mend(lab)
        start_cold(lab)
