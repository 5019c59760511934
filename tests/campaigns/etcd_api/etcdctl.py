"""etcdctl 3.5, unmodified. The same expectations run on etcd, which validates them."""

import argparse
import re
import shlex
import subprocess
import time
from typing import NamedTuple

from cluster import Cluster, etcd_program, url
from harness import figure, say, workspace

TIMEOUT_SECONDS = 30


class Step(NamedTuple):
    """`output` matches the end of the output, from the start of a line. Its named groups fill the
    placeholders of later commands. The command must fail if and only if it starts with "Error"."""

    command: str
    output: str
    stdin: str = ""
    # The command runs until it is interrupted.
    streams: bool = False

    def match(self, code: int | None, output: str) -> re.Match[str] | None:
        """`code` is None while the command runs."""
        if (code is None) != self.streams or bool(code) != self.output.startswith("Error"):
            return None
        return re.search(rf"(?m)^(?:{self.output})\Z", output.strip())


KEYS = [
    Step("put a 1", "OK"),
    Step("put a 2 --prev-kv", "OK\na\n1"),
    Step("put d/x", "OK", stdin="3"),
    Step("put d/y 4", "OK"),
    Step("put missing --ignore-value", "Error: etcdserver: key not found"),
    Step("put large", "Error: etcdserver: request is too large", stdin="x" * 1_600_000),
    Step("get a", r"\Aa\n2"),
    Step("get missing", r"\A"),
    Step("get a --rev 2 --print-value-only", r"\A1"),
    Step("get a --rev 99", "Error: .*future revision"),
    Step("get a d/y", r"\Aa\n2\nd/x\n3"),
    Step("get d/ --prefix --keys-only", r"\Ad/x\n\nd/y"),
    Step("get b --from-key --limit 1", r"\Ad/x\n3"),
    Step("get '' --prefix --sort-by MODIFY --order DESCEND --print-value-only", r"\A4\n3\n2"),
    Step("get '' --prefix --count-only -w fields", '"Count" : 3'),
    Step("get a --consistency s -w json", '.*"create_revision":2,"mod_revision":3,"version":2.*'),
    Step("txn", "SUCCESS\n\nOK", stdin='value("a") = "2"\n\nput a 5\n\nget a\n\n'),
    Step("txn", "FAILURE\n\na\n5", stdin='mod("a") < "3"\n\nput a 6\n\nget a\n\n'),
    Step("txn", "Error: .*duplicate key given in txn request", stdin="\nput a 1\nput a 2\n\n\n"),
    Step("del missing", "0"),
    Step("del d/ --prefix --prev-kv", "2\nd/x\n3\nd/y\n4"),
    Step("watch a --rev 3 --prev-kv", r"\APUT\na\n1\na\n2\nPUT\na\n2\na\n5", streams=True),
    Step("watch d/ --prefix --rev 6", r"\ADELETE\nd/x\n\nDELETE\nd/y", streams=True),
    Step("watch a --rev 6 -- printenv ETCD_WATCH_VALUE", '"5"', streams=True),
    Step("compaction 6 --physical", "compacted revision 6"),
    Step("compaction 6", "Error: .*has been compacted"),
    Step("get a --rev 5", "Error: .*has been compacted"),
    Step("watch a --rev 5", "Error: watch is canceled by the server"),
]
LEASES = [
    Step("lease grant 900", r"lease (?P<lease>\w+) granted with TTL\(900s\)"),
    Step("put leased 1 --lease {lease}", "OK"),
    Step("put leased 2 --ignore-lease", "OK"),
    Step("lease timetolive {lease} --keys", r".*remaining\([89]\d\ds\).*keys\(\[leased\]\)"),
    Step("lease list", r"found 1 leases\n\w+"),
    Step("lease keep-alive {lease} --once", r".*keepalived with TTL\(900\)"),
    Step("lease keep-alive {lease}", r".*keepalived with TTL\(900\)", streams=True),
    Step("lease revoke {lease}", ".* revoked"),
    Step("get leased", r"\A"),
    Step("lease timetolive {lease}", ".* already expired"),
    Step("lease revoke {lease}", "Error: .*requested lease not found.*"),
    Step("lease grant 3", r"lease (?P<lease>\w+) granted.*"),
    Step("put brief 1 --lease {lease}", "OK"),
    Step("watch brief --rev 7", r"\APUT\nbrief\n1\nDELETE\nbrief", streams=True),
    # This holder is killed, so the next one waits for its lease to expire.
    Step("lock mutex --ttl 3", r"mutex/\w+", streams=True),
    Step("lock mutex -- printenv ETCD_LOCK_KEY", r"mutex/\w+"),
    Step("get mutex --prefix", r"\A"),
    Step("elect office ann", r"office/\w+\nann", streams=True),
    Step("elect office --listen", r"office/\w+\nann", streams=True),
]
OPERATIONS = [
    Step("member list", r"(\w+, started, n\d, http\S+, http\S+, false\n?){3}"),
    Step("endpoint health --cluster", r"(\S+ is healthy.*\n?){3}"),
    Step("endpoint status --cluster", r"(\S+, \w+, 3\.\d+\.\d+, .*B, (true|false), false.*\n?){3}"),
    Step("endpoint hashkv --cluster --rev 7", r"\S+, (\d+)\n\S+, \1\n\S+, \1"),
    Step("alarm list", r"\A"),
    Step("alarm disarm", r"\A"),
    Step("defrag", r"(Finished defragmenting.*\n?){3}"),
    Step("snapshot save saved.db --endpoints {first}", "Snapshot saved at saved.db"),
    Step("auth status", r"Authentication Status: false\nAuthRevision: \d+"),
    Step("move-leader {follower}", r"Leadership transferred from \w+ to \w+"),
    Step("member add n4 --learner --peer-urls {spare}", r"Member +(?P<new>\w+) added(?s:.*)"),
    Step("member update {new} --peer-urls {other_spare}", r"Member +\w+ updated.*"),
    Step("member promote {new}", "Error: .*in sync with leader"),
    Step("member remove {new}", r"Member +\w+ removed.*"),
    Step("member remove abcdef", "Error: etcdserver: member not found"),
]
USERS = [
    Step("user add root:secret", "User root created"),
    Step("role add root", "Role root created"),
    Step("role grant-permission root read a", "Role root updated"),
    Step("user grant-role root root", "Role root is granted to user root"),
    Step("user list", "root"),
    Step("role list", "root"),
    Step("auth enable", "Authentication Enabled"),
    Step("user add ann:first", "Error: etcdserver: user name is empty"),
    Step("--user root:wrong get a", "Error: etcdserver: authentication failed.*"),
    Step("--user root:secret user add ann:first", "User ann created"),
    Step("--user root:secret user add ann:first", "Error: etcdserver: user name already exists"),
    Step("--user root:secret user delete root", "Error: etcdserver: invalid auth management"),
    Step("--user root:secret role add shop", "Role shop created"),
    Step("--user root:secret role grant-permission shop readwrite s t", "Role shop updated"),
    Step("--user root:secret role grant-permission shop read t u", "Role shop updated"),
    Step("--user root:secret user grant-role ann shop", "Role shop is granted to user ann"),
    Step("--user ann:first user get ann", "User: ann\nRoles: shop"),
    Step("--user ann:first user list", "Error: etcdserver: permission denied"),
    Step("--user ann:first put shop 1", "OK"),
    Step("--user ann:first put toy 1", "Error: etcdserver: permission denied"),
    Step("--user ann:first get sh u", "shop\n1"),
    Step("--user ann:first get sh v", "Error: etcdserver: permission denied"),
    Step("--user root:secret auth disable", "Authentication Disabled"),
]


class Etcdctl:
    def __init__(self, store: Cluster) -> None:
        self.store = store
        self.values = {
            "first": store.urls[0],
            "spare": url(store.base_port + 20),
            "other_spare": url(store.base_port + 21),
        }
        self.output = store.directory / "etcdctl.out"

    def passes(self, step: Step) -> bool:
        if "{follower}" in step.command:
            self.values["follower"] = f"{self.store.member_ids()[self.store.leader() - 1]:x}"
        try:
            process = self._start(step)
        except KeyError as name:
            say(f"FAIL {self.store.kind}: {step.command}: no earlier step returned {name}")
            return False
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while process.poll() is None and time.monotonic() < deadline:
            if step.streams and step.match(None, self.output.read_text()):
                break
            time.sleep(0.02)
        code = process.poll()
        process.kill()
        process.wait()
        if match := step.match(code, self.output.read_text()):
            self.values |= match.groupdict()
            return True
        say(
            f"FAIL {self.store.kind}: {step.command}: exit {code}\n{self.output.read_text()[-600:]}"
        )
        return False

    def _start(self, step: Step) -> "subprocess.Popen[bytes]":
        command = [etcd_program("etcdctl"), "--dial-timeout=20s", "--command-timeout=20s"]
        if "--endpoints" not in step.command:
            command.append(f"--endpoints={','.join(self.store.urls)}")
        command += shlex.split(step.command.format_map(self.values))
        given = self.output.with_suffix(".in")
        given.write_text(step.stdin)
        with given.open() as stdin, self.output.open("w") as output:
            return subprocess.Popen(
                command,
                cwd=self.store.directory,
                env={"PATH": "/usr/bin:/bin"},
                stdin=stdin,
                stdout=output,
                stderr=output,
            )


def count_failures(store: Cluster) -> int:
    groups = {"keys and watches": KEYS, "leases and locks": LEASES, "operations": OPERATIONS}
    groups["user management"] = USERS
    etcdctl, total = Etcdctl(store), 0
    for name, steps in groups.items():
        failed = sum(not etcdctl.passes(step) for step in steps)
        figure(f"{store.kind}: etcdctl, {name}: failures of {len(steps)}", failed, 0)
        total += failed
    return total


def main() -> None:
    parser, kinds = argparse.ArgumentParser(), ["etcd", "raft"]
    parser.add_argument("--stores", nargs="+", choices=kinds, default=kinds)
    options, failed = parser.parse_args(), 0
    with workspace() as directory:
        for kind in options.stores:
            with Cluster(kind, directory) as store:
                failed += count_failures(store)
        assert not failed, f"{failed} commands failed"


if __name__ == "__main__":
    main()
