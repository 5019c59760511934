"""Types the commands of the guides from etcd and back, while clients write, watch and hold locks."""

import argparse
import json
import re
import shutil
from itertools import pairwise
from pathlib import Path

from harness import b64, figure, say, wait_for
from history import assert_increasing, assert_kept
from hosts import etcd_cluster
from hosts.etcd_cluster import AS_ROOT
from hosts.guides import MEMBERS, OPERATOR, blocks
from hosts.lab import Lab

THERE, BACK = "etcd/from-etcd.md", "etcd/back-to-etcd.md"
LOCKS = 3
SERVES = "etcdctl --dial-timeout 60s put served yes"
# `set -e` ignores a failure that is not the last of its list.
SUCCEEDED = "[ $? = 0 ]"


def typed(page: str, heading: str) -> str:
    """The commands of a section's console blocks, without their output."""
    text = "".join(blocks(page, heading, "console"))
    return "".join(re.findall(r"^\$ (.*\n)", text, re.MULTILINE))


class Clients:
    """The reports of the program `steady`, which runs on the operator's host."""

    def __init__(self, lab: Lab, program: Path, keys: int) -> None:
        self.lab, self.log = lab, lab.shared / "reports"
        shutil.copy(program, lab.shared / "steady")
        script = f"{AS_ROOT}ETCDCTL_USER=app:tulip exec /shared/steady {keys} >/shared/reports 2>&1"
        (lab.shared / "clients").write_text(script)
        self.log.write_text("")
        lab.run(OPERATOR, "systemd-run --unit clients bash /shared/clients")
        wait_for("the locks", lambda: len(self.reports("holds")) == LOCKS, seconds=1800)
        self.gap_since(0)

    def reports(self, kind: str) -> list[list[str]]:
        lines = (line.split() for line in self.log.read_text().split("\n")[:-1])
        return [words[1:] for words in lines if words[:1] == [kind]]

    def written(self) -> int:
        return len(self.reports("wrote"))

    def gap_since(self, first: int) -> float:
        """Writes for longer than a lock's TTL, and returns the longest gap after write `first`."""
        goal = self.written() + 300
        wait_for("writes", lambda: self.written() >= goal, 1)
        times = [float(at) for _, _, at in self.reports("wrote")[max(first - 1, 0) :]]
        return max(later - earlier for earlier, later in pairwise(times))

    def check(self) -> int:
        """Fails if a write or an event is lost, and returns the number of lost locks."""
        wrote = {key: int(revision) for key, revision, _ in self.reports("wrote")}
        assert_increasing("the writer", wrote.values())
        stored = self.read("/app/written/")
        assert_kept("the cluster", {b64(key.encode()): at for key, at in wrote.items()}, stored)

        def seen() -> dict[str, int]:
            assert not self.reports("ended"), self.reports("error")[-1:]
            return {b64(key.encode()): int(revision) for key, revision in self.reports("saw")}

        wait_for("the watch", lambda: stored.items() <= seen().items(), 1)
        assert_increasing("the watch", (int(revision) for _, revision in self.reports("saw")))
        return max(len(self.reports("lost")), LOCKS - len(self.read("/app/locks/")))

    def read(self, prefix: str) -> dict[str, int]:
        listed = json.loads(self.lab.run(OPERATOR, f"{AS_ROOT}etcdctl get --prefix {prefix} -w json"))
        return {it["key"]: it["mod_revision"] for it in listed.get("kvs", [])}


def rehearse(lab: Lab) -> float:
    """Follows steps 1 and 2 on every member, and returns the longest estimate."""
    estimates = []
    for host in MEMBERS:
        report = lab.run(host, AS_ROOT + blocks(THERE, "1")[0] + typed(THERE, "1"))
        estimates += map(float, re.findall(r"expect about ([\d.]+) s", report))
    say(report)
    for host in MEMBERS:
        lab.run(host, blocks(THERE, "2")[0])
    return max(estimates)


def switch(lab: Lab, shell: str, fault: str | None) -> None:
    """Follows step 3. With a fault, the last command does not reach host 3 in time."""
    step = blocks(THERE, "3")[1]
    if not fault:
        lab.run(OPERATOR, shell + step + SUCCEEDED)
        return
    before, _ = step.split("find_leader")
    lab.run(OPERATOR, f"{shell}{before}true\n{SUCCEEDED}")
    shell += before.splitlines(keepends=True)[0]
    on_two = 'on "10.77.0.1 10.77.0.2" "$SWITCH"'
    if fault == "late":
        lab.run(OPERATOR, f'{shell}{on_two}; sleep 3; on 10.77.0.3 "$SWITCH"')
    elif fault == "down":
        lab.cut(3)
        lab.run(OPERATOR, f"{shell}{on_two}\n{SERVES}")
        lab.up(3)
    else:
        staged = "/var/lib/etcd/default/member"
        lab.run(
            3,
            f"""mkdir /small; mount -t tmpfs -o size=1g none /small; systemctl stop etcd
            cp -a {staged}/. /small; mount --bind /small {staged}
            mount -o remount,size=$(($(du -sk /small | cut -f1) + 1024))k /small""",
        )
        lab.run(OPERATOR, f"{shell}on 10.77.0.3 'systemctl start --no-block etcd'; {on_two}")
        lab.run(3, "until journalctl -u etcd -g 'converted store'; do sleep 1; done", seconds=60)
        lab.run(OPERATOR, AS_ROOT + SERVES)
        lab.run(3, "mount -o remount,size=1g /small")


def check_members(lab: Lab) -> None:
    """Each member has verified its data, has an audit log, and stops gracefully."""
    for host in MEMBERS:
        lab.run(
            host,
            """journalctl -u etcd -g 'verified the converted data'
            logrotate --force /etc/logrotate.d/etcd-audit
            grep -q /app/written/ /var/log/etcd/audit.log.1
            [ "$(systemctl show -P KillSignal etcd)" = 15 ]""",
        )


def run(lab: Lab, etcd: Path, client: Path, keys: int, fault: str | None) -> None:
    etcd_cluster.start(lab, etcd)
    name = f"{lab.run(1, 'etcd --version').splitlines()[0].split()[-1]}, {keys} keys"
    clients, shell = Clients(lab, client, keys), AS_ROOT + "cd\n" + blocks(THERE, "3")[0]
    is_large = keys >= 1_000_000

    def judge(what: str, value: float, goal: float | None) -> None:
        figure(f"etcd {name}: {what}", value, None if fault else goal)

    estimate, first = rehearse(lab), clients.written()
    switch(lab, shell, fault)
    gap = clients.gap_since(first)
    judge("the writer's gap to gryadka, s", gap, 6 if is_large else 2.5)
    judge(f"the factor to the estimate of {estimate} s", max(gap / estimate, estimate / gap), 2)
    judge("locks lost to gryadka", clients.check(), None if is_large else 0)
    say(lab.run(OPERATOR, shell + typed(THERE, "4")).splitlines()[-1])
    check_members(lab)

    say(lab.run(OPERATOR, shell + typed(BACK, "1")))
    first = clients.written()
    lab.run(OPERATOR, shell + "".join(blocks(BACK, "2")) + SUCCEEDED)
    judge("the writer's gap back to etcd, s", clients.gap_since(first), 10 if is_large else 2.5)
    judge("locks lost in both directions", clients.check(), None if is_large else 0)
    say(lab.run(OPERATOR, shell + typed(BACK, "3")).splitlines()[-1])
    lab.run(OPERATOR, shell + "gryadkactl compare before.db $ETCDCTL_ENDPOINTS")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("client", type=Path)
    parser.add_argument("releases", type=Path, nargs="+")
    parser.add_argument("--keys", type=int, default=20_000)
    parser.add_argument("--fault", choices=["late", "down", "full"])
    options = parser.parse_args()
    for etcd in options.releases:
        with Lab("round-trip") as lab:
            run(lab, etcd, options.client, options.keys, options.fault)


if __name__ == "__main__":
    main()
