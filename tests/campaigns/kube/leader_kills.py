"""Kills the leader ten times under writes, and counts the errors of the API server's clients.

A call in flight to the killed member may fail. To exclude such calls, the API server is given only
the other two members, and leadership returns to the first one before each kill. Every error counts.
"""

import http.client
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from cluster import Cluster, etcd_program, our_program
from harness import figure, say, wait_for
from history import assert_counted
from kube.checks import DIRECT, data, resource, value
from kube_control_plane import ControlPlane

KILLS = 10
WRITERS = 8
VICTIM = 0
# By each writer, both before and after a kill.
WRITES = 10


class Writer:
    """Increments its own secret, so even a conflict is an error."""

    def __init__(self, kube: ControlPlane, name: str) -> None:
        kube.api("POST", DIRECT, resource(name))
        self.kube, self.path = kube, f"{DIRECT}/{name}"
        self.acknowledged = 0
        self.errors: list[str] = []
        self.longest_seconds = 0.0

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            began = time.monotonic()
            try:
                one = self.kube.api("GET", self.path)
                self.kube.api("PUT", self.path, one | data(int(value(one)) + 1))
                self.acknowledged += 1
            except (AssertionError, OSError, http.client.HTTPException) as error:
                self.errors.append(repr(error)[:400])
            self.longest_seconds = max(self.longest_seconds, time.monotonic() - began)

    def check(self) -> None:
        stored = int(value(self.kube.api("GET", self.path)))
        assert_counted(self.path, stored, self.acknowledged, len(self.errors))


def make_victim_lead(members: Cluster) -> None:
    target = str(members.member_ids()[VICTIM])

    def leads() -> bool:
        if (leader := members.leader()) != VICTIM:
            members.call(leader, "maintenance/transfer-leadership", targetID=target)
        return leader == VICTIM

    wait_for("the first member to lead", leads)


def wait_for_writes(writers: list[Writer]) -> None:
    goals = {writer: writer.acknowledged + WRITES for writer in writers}
    wait_for("writes", lambda: all(one.acknowledged >= goal for one, goal in goals.items()))


def kill_under_writes(members: Cluster, writers: list[Writer]) -> None:
    make_victim_lead(members)
    stop = threading.Event()
    with ThreadPoolExecutor(len(writers)) as pool:
        running = [pool.submit(writer.run, stop) for writer in writers]
        try:
            wait_for_writes(writers)
            assert members.leader() == VICTIM, "the leader changed before the kill"
            with members.killed(VICTIM):
                wait_for_writes(writers)
        finally:
            stop.set()
    for one in running:
        one.result()


def count_errors(kind: str, directory: Path, binaries: Path) -> int:
    """Both stores get etcd's default flags. etcd's errors are reported, but not returned."""
    program = etcd_program("etcd") if kind == "etcd" else our_program("gryadka-etcd")
    members = Cluster("etcd", directory, program=program)
    with members, closing(ControlPlane(members, binaries, None)) as kube:
        kube.start_apiserver("0", [members.urls[n] for n in members.nodes if n != VICTIM])
        kube.api("POST", "/api/v1/namespaces", {"metadata": {"name": "t"}})
        writers = [Writer(kube, f"w{number}") for number in range(WRITERS)]
        for _ in range(KILLS):
            kill_under_writes(members, writers)
        errors = [error for writer in writers for error in writer.errors]
        for error in errors[:20]:
            say(error)
        what, is_judged = f"{program.name}, {KILLS} leader kills", kind != "etcd"
        figure(f"{what}: errors of Kubernetes clients", len(errors), 0 if is_judged else None)
        figure(f"{what}: acknowledged updates", sum(writer.acknowledged for writer in writers))
        longest = max(writer.longest_seconds for writer in writers)
        figure(f"{what}: longest read and update, ms", longest * 1000)
        for writer in writers:
            writer.check()
    return len(errors) if is_judged else 0
