"""The two installations: how each is set up and looked after, and what it must hold in the end."""

import base64
import json
import re
from collections import Counter

from harness import figure, say, wait_for
from hosts import guides
from hosts.guides import ETCD_SHELL, MEMBERS, NODE_SHELL, OPERATOR, follow
from hosts.lab import Lab
from redis_api.verdicts import Hold, overlaps
from year import verdicts
from year.clients import Report
from year.machines import Machine

Faults = dict[str, list[str]]


class EtcdSite:
    """gryadka-etcd and its archive, as etcd/three-hosts.md sets them up."""

    name, shell = "etcd", ETCD_SHELL
    weeks, daily, day_seconds = 52, 82_500, 6

    def __init__(self, lab: Lab, disk_mib: int, day_seconds: float) -> None:
        self.lab = lab
        self.members = [Machine(lab, n, f"m{n}", "gryadka-etcd", disk_mib) for n in MEMBERS]
        archive = Machine(lab, OPERATOR, "archive", "gryadka-archive", disk_mib)
        self.machines = [*self.members, archive]
        guides.install(lab)
        # These two periods are the only changes to the shipped settings.
        scrub, keep = round(28 * day_seconds), round(14 * day_seconds)
        for member in self.members:
            member.run(f"echo ETCD_CORRUPT_CHECK_TIME={scrub}s >>/etc/default/gryadka-etcd")
        archive.run(f"sed -i 's/--keep [0-9]*h/--keep {keep}s/' /etc/default/gryadka-archive")
        follow(lab, "etcd/three-hosts.md", "[1-4]")
        archive.run(ETCD_SHELL + "etcdctl del /app/color; cp /shared/issue.sh issue")

    def renew(self, before: str) -> str:
        follow(self.lab, "etcd/three-hosts.md", "Renew", before)
        return "~/cluster"

    def rotate_logs(self) -> None:
        for member in self.members:
            member.run("logrotate --force /etc/logrotate.d/gryadka-etcd")

    def metrics(self, member: Machine) -> dict[str, float]:
        """A member that is not running has none."""
        files = "--cacert ca.pem --cert root.pem --key root.key"
        command = f"curl -fsS -m 10 {files} https://10.77.0.{member.host}:2379/metrics"
        text = self.lab.attempt(OPERATOR, ETCD_SHELL + command).stdout
        return {name: float(it) for name, it in re.findall(r"^(\w\S*) (\S+)$", text, re.MULTILINE)}

    def history(self) -> dict[str, dict[str, float]]:
        """How far back undo can reach, according to the member that no incident strikes."""
        if not (metrics := self.metrics(self.members[2])):
            return {}
        current, compacted = (
            metrics[f"etcd_debugging_mvcc_{it}_revision"] for it in ("current", "compact")
        )
        return {
            "window": {"oldest": metrics.get("gryadka_v3_history_age_seconds", 0)},
            "revisions": {"kept": current - compacted},
        }

    def await_expiries(self) -> None:
        leases = ETCD_SHELL + "etcdctl lease list"
        wait_for("all leases to end", lambda: "found 0 " in self.lab.run(OPERATOR, leases), 3, 300)

    def keys(self, host: int) -> dict[str, tuple[int, str, int, int]]:
        command = f"ETCDCTL_ENDPOINTS=10.77.0.{host}:2379 etcdctl get --prefix /app/ -w json"
        return {
            base64.b64decode(it["key"]).decode(): (
                it["version"],
                base64.b64decode(it.get("value", "")).decode(),
                it["create_revision"],
                it["mod_revision"],
            )
            for it in json.loads(self.lab.run(OPERATOR, ETCD_SHELL + command)).get("kvs", [])
        }

    def judge(self, seen: Report, ordered: int) -> Faults:
        writes = {key: block["Version"] for block in seen["blocks"] for key in block["Keys"]}
        assert sum(writes.values()) >= ordered, "the client has made too few writes"
        diary = {key: n for key, n in writes.items() if key.startswith("/app/diary/")}
        figure("etcd: acknowledged writes, millions", sum(writes.values()) / 1e6)
        figure("etcd: compactions that overtook the year's watch", seen["events"].count(None))
        say(f"leases: {dict(Counter(seen['sessions']))}")
        lost = verdicts.lost_writes(seen["mismatches"])
        for host in MEMBERS:
            final = self.keys(host)
            lost += verdicts.wrong_keys(writes, {key: it[:2] for key, it in final.items()})
        newest = self.lab.run(OPERATOR, "cd /var/lib/gryadka-archive; ls *.backup | tail -1")
        figure("etcd: gaps in the archive", int(newest.split("_")[0]) - 1, 0)
        guides.restore_from_archive(self.lab)
        return {
            "lost or wrong writes": lost,
            "rejections of the application": verdicts.rejections(seen["errors"]),
            "wrong watch events": verdicts.wrong_events(diary, seen["events"]),
            "leases that ended early or never": verdicts.wrong_sessions(seen["sessions"]),
            "keys that the archive restored wrongly": verdicts.differences(final, self.keys(1)),
        }


class LocksSite:
    """CASPaxos for Redis's clients, as gryadka/three-hosts.md sets it up."""

    name, shell = "locks", NODE_SHELL
    weeks, daily, day_seconds = 13, 3_000, 2

    def __init__(self, lab: Lab, disk_mib: int, day_seconds: float) -> None:
        self.lab = lab
        self.members = [Machine(lab, n, f"r{n}", f"gryadka@r{n}", disk_mib) for n in MEMBERS]
        self.machines = self.members
        lab.up(OPERATOR)
        guides.install(lab)
        # The minute for which deleted keys stay would be a month here.
        shorten = f"""file=/etc/gryadka/cluster.json
            text=$(jq '.collection.retain_ms = {round(3000 * day_seconds)}' $file); echo "$text" >$file
            """
        guides.start_nodes(lab, "CASPaxos", shorten)

    def renew(self, before: str) -> str:
        self.lab.run(
            OPERATOR,
            before
            + """cd /etc/gryadka/certs
            sh /shared/issue.sh app
            for n in 1 2 3; do
              sh /shared/issue.sh r$n DNS:r$n,IP:10.77.0.$n
              tar -c r$n.* | ssh root@10.77.0.$n "cd $PWD && tar -x && chown gryadka r$n.* &&
                systemctl try-reload-or-restart gryadka@r$n"
            done""",
        )
        return "/etc/gryadka/certs"

    def rotate_logs(self) -> None:
        """The guide sets up only the journal, which rotates itself."""

    def history(self) -> dict[str, dict[str, float]]:
        """CASPaxos keeps none."""
        return {}

    def await_expiries(self) -> None:
        scan = "cd /shared; redis-cli -h 10.77.0.1 --tls --cacert ca.pem --cert app.pem --key app.pem --scan"
        wait_for("all locks to expire", lambda: self.lab.run(OPERATOR, scan) == "counter", 3)

    def judge(self, seen: Report, ordered: int) -> Faults:
        holds = [Hold.of(*it) for it in seen["holds"]]
        figure("locks: locks taken", len(holds))
        figure("locks: attempts that found the lock taken", len(seen["refusals"]))
        assert len(holds) == ordered, "the clients have taken too few locks"
        assert seen["refusals"], "no lock was contended"
        return {
            "locks with two holders": ["a lock was granted while it was held"] * overlaps(holds),
            "lost or wrong writes": verdicts.wrong_counts(seen["counts"]),
        }


Site = EtcdSite | LocksSite
