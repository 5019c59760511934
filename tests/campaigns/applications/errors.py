"""Counts the errors that the users of applications see, on etcd and on gryadka-etcd.

A call in flight to a killed member fails on either server, by chance. So the leader is killed
between two rounds, and the next ones meet the election. The rolling restart interrupts rounds.
"""

import argparse
import http.client
import os
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from applications.rounds import Application, CoreDns, GoZero, SeaweedFs, Traefik
from cluster import Cluster
from harness import figure, say, wait_for, workspace

PAUSE_SECONDS = 0.1
WARM_UP_ROUNDS = 10
FAILURES = (AssertionError, OSError, http.client.HTTPException)


class User:
    """Runs the rounds of one application."""

    def __init__(self, name: str, application: Application) -> None:
        self.name = name
        self.application = application
        self.completed = 0
        self.errors: list[str] = []
        self.longest_seconds = 0.0

    def attempt(self, number: int) -> str | None:
        """Returns the round's error, if it has one."""
        assert self.application.process.poll() is None, f"{self.name} exited"
        try:
            self.application.round(number)
        except FAILURES as error:
            return repr(error)[:400]
        return None

    def await_start(self) -> None:
        """After its first upload, SeaweedFS stalls for 20 s while it creates its volumes."""
        for _ in range(WARM_UP_ROUNDS):
            wait_for(f"{self.name} to serve", lambda: self.attempt(0) is None, interval=0.5)

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            began = time.monotonic()
            if error := self.attempt(self.completed + len(self.errors) + 1):
                self.errors.append(error)
                say(f"{self.name} on {self.application.members.program.name}: {error}")
            else:
                self.completed += 1
            self.longest_seconds = max(self.longest_seconds, time.monotonic() - began)
            stop.wait(PAUSE_SECONDS)

    def report(self, most_errors: int | None) -> None:
        what = f"{self.name} on {self.application.members.program.name}"
        figure(f"{what}: errors", len(self.errors), most_errors)
        figure(f"{what}: completed rounds", self.completed)
        figure(f"{what}: longest round, ms", self.longest_seconds * 1000)


@contextmanager
def working(users: list[User]) -> Iterator[None]:
    stop = threading.Event()
    with ThreadPoolExecutor(len(users)) as pool:
        running = [pool.submit(user.run, stop) for user in users]
        try:
            yield
        finally:
            stop.set()
            for one in running:
                one.result()


def inject_faults(members: Cluster, users: list[User], rounds: int) -> None:
    def complete_rounds() -> None:
        goals = {user: user.completed + rounds for user in users}
        wait_for("rounds", lambda: all(user.completed >= goal for user, goal in goals.items()))

    with working(users):
        complete_rounds()
    with ExitStack() as stack:
        with members.killed(members.leader()):
            stack.enter_context(working(users))
            complete_rounds()
        complete_rounds()
        for node in members.nodes:
            with members.stopped(node):
                complete_rounds()
            complete_rounds()


def judge(on_etcd: list[User], on_gryadka: list[User]) -> None:
    pairs = list(zip(on_etcd, on_gryadka, strict=True))
    for reference, own in pairs:
        reference.report(most_errors=None)
        own.report(most_errors=len(reference.errors))
    if any(len(own.errors) > len(reference.errors) for reference, own in pairs):
        sys.exit("an application had more errors than on etcd")


def main() -> None:
    kinds = {"traefik": Traefik, "coredns": CoreDns, "seaweedfs": SeaweedFs, "go-zero": GoZero}
    parser = argparse.ArgumentParser()
    for name in ("etcd", "conda", "go_zero"):
        parser.add_argument(name, type=Path)
    parser.add_argument("--applications", nargs="+", choices=kinds, default=list(kinds))
    parser.add_argument("--rounds", type=int, default=20)
    options = parser.parse_args()
    programs = {"seaweedfs": options.conda / "weed", "go-zero": options.go_zero}

    def run(directory: Path, server: Path) -> list[User]:
        with Cluster("etcd", directory, program=server) as members, ExitStack() as stack:
            users = []
            for name in options.applications:
                application = kinds[name](members, programs.get(name, options.conda / name))
                users.append(User(name, stack.enter_context(closing(application))))
            for user in users:
                user.await_start()
            inject_faults(members, users, options.rounds)
        return users

    with workspace() as directory:
        on_etcd = run(directory, options.etcd)
        on_gryadka = run(directory, Path(os.environ["GRYADKA_BIN"]) / "gryadka-etcd")
        judge(on_etcd, on_gryadka)


if __name__ == "__main__":
    main()
