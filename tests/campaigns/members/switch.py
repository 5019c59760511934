"""Switches clusters from etcd to gryadka-etcd and back as the manual says, with random faults."""

import argparse
import os
import random
import shutil
import signal
import traceback
from base64 import b64decode
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from operator import ne
from pathlib import Path
from typing import Any

from harness import b64, figure, say, wait_for, workspace
from history import assert_increasing, assert_kept
from members.switch_site import PASSWORD, Site, Watch, Writer, pause

OURS = Path(os.environ["GRYADKA_BIN"]) / "gryadka-etcd"
LEARNER = 3
SIGNALS = [signal.SIGTERM, signal.SIGKILL]


def killed_at_sync(number: int) -> list[str]:
    """Runs a program until one of its threads calls fsync that often. Each rename has such calls."""
    inject = f"inject=fsync:signal=KILL:when={number}"
    return ["strace", "-Df", "-qq", "-o/dev/null", "-etrace=fsync", "-e", inject]


class Run:
    def __init__(self, site: Site, dice: random.Random, stack: ExitStack) -> None:
        self.site, self.dice, self.counts = site, dice, Counter[str]()
        self.voters = [0, 1, 2]
        self.insist(0, "kv/put", key=b64(b"first"))
        self.learner = dice.choice([None, None, "running", "unstarted"])
        if self.learner:
            self.insist(0, "cluster/member/add", peerURLs=[site.url(LEARNER, "peer")], isLearner=True)
            self.counts[f"with a learner that is {self.learner}"] += 1
        if self.learner == "running":
            site.start(LEARNER)
            self.wait("the learner", lambda: all(it.get("name") for it in self.members()))
        if dice.random() < 0.3:
            self.insist(0, "auth/user/add", name="root", password=PASSWORD)
            self.insist(0, "auth/user/grant", user="root", role="root")
            self.insist(0, "auth/enable")
            site.has_auth = True
            self.counts["with authentication"] += 1
        self.identities = self.identify()
        self.watch = stack.enter_context(closing(Watch(site)))
        self.writers = [Writer(site, str(n), dice.getrandbits(32)) for n in range(3)]
        stack.callback(lambda: [it.stopping.set() for it in self.writers])

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def supervised() -> Any:
            self.site.supervise()
            return condition()

        return wait_for(what, supervised)

    def insist(self, member: int, path: str, **request: object) -> Any:
        return self.wait(path, lambda: self.site.as_root(member, path, **request))

    def members(self) -> list[Any]:
        return self.insist(self.voters[0], "cluster/member/list")["members"]

    def identify(self) -> set[tuple[str, str, bool]]:
        return {(it["ID"], *it["peerURLs"], it.get("isLearner", False)) for it in self.members()}

    def write_on(self) -> None:
        goals = [(it, len(it.revisions) + 10) for it in self.writers]
        self.wait("writes", lambda: all(len(it.revisions) >= goal for it, goal in goals))

    def shuffled(self) -> list[int]:
        return self.dice.sample(sorted(self.site.processes), len(self.site.processes))

    def leader(self) -> int:
        leader_id = self.insist(self.voters[0], "maintenance/status")["leader"]
        url = next(url for id_, url, _ in self.identities if id_ == leader_id)
        return next(member for member in self.voters if self.site.url(member, "peer") == url)

    def to_gryadka(self) -> None:
        site, dice, dead = self.site, self.dice, None
        self.write_on()
        if dice.random() < 0.3:
            dead = self.voters.pop(dice.randrange(3))
            site.stop(dead)
            self.counts["with a dead member"] += 1
            self.write_on()
        for member in site.processes:
            assert site.run(member, OURS, "--check") == 0, f"--check fails on member {member}"
        # etcd ends a watch a few seconds after it has lost its leader.
        stopping = [(site.processes[member], dice.choice(SIGNALS)) for member in self.shuffled()]
        if dice.random() < 0.5:
            self.counts["with SIGKILL for all, the leader first"] += 1
            stopping = []
            for member in sorted(self.shuffled(), key=partial(ne, self.leader())):
                site.processes[member].kill()
        for process, how in stopping:
            process.send_signal(how)
            pause(dice, 0.4)
        members = self.shuffled()
        for member in members:
            site.processes.pop(member).wait()
        if self.watch.process.poll() is not None:
            self.counts[f"in which the watch ended under etcd: {self.watch.last_words()}"] += 1
            self.watch.resume()
        site.program = OURS
        for member in members:
            killer = killed_at_sync(dice.randint(1, 16)) if dice.random() < 0.3 else []
            site.start(member, wrapper=killer)
            pause(dice, 2)
        self.write_on()
        if dead is not None and dice.random() < 0.5:
            site.start(dead)
            self.voters.append(dead)
            self.counts["in which the dead member returned"] += 1
        self.verify()
        self.counts["starts killed"] += site.kills

    def to_etcd(self, snapshot: str) -> None:
        site, dice = self.site, self.dice
        leader, members = self.leader(), self.shuffled()
        for member in sorted(members, key=lambda it: it == leader):
            site.stop(member, how=dice.choice(SIGNALS))
        assert site.run(leader, OURS, "snapshot", "save", snapshot) == 0, "snapshot save fails"
        # The member that has been dead since before the switch may come back too.
        members += [it for it in range(3) if it not in members and dice.random() < 0.5]
        for member in members:
            restore = [OURS, "snapshot", "restore", snapshot]
            if dice.random() < 0.4:
                status = site.run(member, *killed_at_sync(dice.randint(1, 20)), *restore)
                assert status <= 0, f"snapshot restore fails on member {member}"
                self.counts["restores killed"] += status < 0
            assert site.run(member, *restore) == 0, f"snapshot restore fails on member {member}"
        if self.watch.process.poll() is not None:
            self.counts[f"in which it ended on the way back: {self.watch.last_words()}"] += 1
            self.watch.resume()
        site.program, self.voters = site.etcd / "etcd", [it for it in members if it != LEARNER]
        for member in members:
            site.start(member)
        self.write_on()
        self.verify()

    def verify(self) -> None:
        written = [dict(it.revisions) for it in self.writers]
        leases = {it for writer in self.writers for it in writer.leases}
        users = [it for writer in self.writers for it in writer.users]
        for revisions in written:
            assert_increasing("a writer's revisions", revisions.values())
        acknowledged = dict(pair for it in written for pair in it.items())
        everything = {"key": b64(b"w/"), "range_end": b64(b"w0"), "keys_only": True}
        for member in self.voters:
            pairs = self.insist(member, "kv/range", **everything)["kvs"]
            stored = {(b64decode(it["key"]).decode(), int(it["mod_revision"])) for it in pairs}
            assert_kept(f"member {member}", acknowledged, dict(stored))
            listed = self.insist(member, "lease/leases").get("leases", [])
            assert leases <= {int(it["ID"]) for it in listed}, f"member {member} lost a lease"
            listed = self.insist(member, "auth/user/list").get("users", [])
            assert set(users) <= set(listed), f"member {member} lost a user"
        for user in users[-3:] if self.site.has_auth else []:
            self.insist(self.voters[0], "auth/authenticate", name=user, password=PASSWORD)
        assert self.identify() == self.identities, "the members changed"

        def has_seen_all() -> bool:
            if self.watch.process.poll() is not None:
                # etcdctl does not renew its token for a watch, whichever server restarts.
                assert self.site.has_auth, "the watch ended"
                self.watch.resume()
            return stored <= set(self.watch.events())

        self.wait("the watch", has_seen_all)
        assert_increasing("the watch", (revision for _, revision in self.watch.events()))
        self.counts["acknowledged writes"] = len(acknowledged)


def run_seed(parent: Path, releases: list[Path], seed: int) -> Counter[str]:
    directory, dice = parent / str(seed), random.Random(seed)
    directory.mkdir()
    host = f"127.1.{seed // 250 % 250}.{seed % 250 + 1}"
    site = Site(directory, host, releases[seed % len(releases)], dice.choice([20, 100_000]))
    try:
        with site, ExitStack() as stack:
            run = Run(site, dice, stack)
            run.to_gryadka()
            run.to_etcd("back.db")
    except (AssertionError, TimeoutError):
        say(f"seed {seed} failed with {site.etcd}:\n{traceback.format_exc(-4)}")
        return Counter(failed=1)
    shutil.rmtree(directory)
    say(f"seed {seed} passed with {site.etcd}")
    return run.counts


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("releases", type=Path, nargs="+")
    parser.add_argument("--runs", type=int, default=200)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--jobs", type=int, default=4)
    options = parser.parse_args()
    with workspace() as directory, ProcessPoolExecutor(options.jobs) as pool:
        seeds = range(options.first, options.first + options.runs)
        counts = sum(pool.map(partial(run_seed, directory, options.releases), seeds), Counter())
        failed = counts.pop("failed", 0)
        figure(f"of {options.runs} round trips, those that failed", failed, 0)
        for what, count in sorted(counts.items()):
            figure(what, count)
        assert not failed


if __name__ == "__main__":
    main()
