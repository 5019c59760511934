"""Drives the holders and injects the faults. fencing.sh describes the campaign."""

import argparse
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from subprocess import PIPE
from typing import Any, NamedTuple

from cluster import HOST, NODES, Cluster, our_program
from fencing.verdicts import LIBRARIES, Hold, Writes, judge, stale
from harness import figure, say, wait_for, workspace

HERE = Path(__file__).parent
TTL = 2
# It covers a backup and a restore, so that the restored lock is still there when its holder resumes.
LONG_TTL = 8
# Each library gets at least this many tokens in a phase.
TURNS = 2
BETWEEN = "between phases"
FILE_SERVERS = {"check": 19000, "no-check": 19001}
ADMIN_PORT = 19010
SETTINGS = {"collection": {"retain_ms": 1000, "interval_ms": 100, "pause_ms": 1}}


class AdministeredCluster(Cluster):
    """Has the admin listeners that `gryadkactl acceptors` needs."""

    def _node_entry(self, node: int) -> dict[str, Any]:
        entry: dict[str, Any] = super()._node_entry(node)
        entry["listen"]["admin"] = f"{HOST}:{ADMIN_PORT + node}"
        return entry


class Fault(NamedTuple):
    """Hits a holder that has its token and has not written, or one that has yet to ask for it."""

    inject: Callable[["Holder", Hold], None]
    ttl: int = TTL
    is_before_token: bool = False


class Holder:
    """A process that answers each line with one of JSON, which is null after an error.

    The lines are `acquire SECONDS`, `token`, `write PORT TEXT`, `extend` and `release`. It writes with
    the first token of its acquisition. Its client resends nothing, so a lock is taken at most once.
    """

    def __init__(self, library: str, node: int, command: list[str | Path], log: Path) -> None:
        self.library, self.node, self.command, self.log = library, node, command, log
        self.fault: Fault | None = None
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdin=PIPE, stdout=PIPE, stderr=log, text=True)

    def ask(self, *words: object) -> Any:
        print(*words, file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    @contextmanager
    def paused(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)


class Run:
    def __init__(self, cluster: Cluster, holders: list[Holder], seed: int, patience: float) -> None:
        self.cluster, self.holders, self.random = cluster, holders, random.Random(seed)
        self.wait_for = partial(wait_for, interval=0.05, seconds=patience)
        self.holds: list[Hold] = []
        self.written: dict[str, Hold] = {}
        self.phases: list[str] = []
        self.current = BETWEEN
        self.is_idle, self.is_over = False, threading.Event()

    def compete(self, holder: Holder) -> None:
        while not self.is_over.wait(random.uniform(0.02, 0.2)):
            fault, phase, asked = holder.fault, self.current, time.monotonic()
            if not self.is_idle and holder.ask("acquire", fault.ttl if fault else TTL):
                phase = phase if phase == self.current else BETWEEN
                self.holds.append(hold := Hold(holder.library, phase, asked, time.monotonic()))
                self.use(holder, hold, fault)

    def use(self, holder: Holder, hold: Hold, fault: Fault | None) -> None:
        process = holder.process
        if fault and fault.is_before_token:
            fault.inject(holder, hold)
            holder.fault = fault = None
        hold.token = holder.ask("token")
        if hold.token is not None:
            if fault:
                fault.inject(holder, hold)
                holder.fault = None
            if holder.process is not process:
                return
            self.write(holder, hold)
            hold.is_extended = bool(holder.ask("extend"))
            hold.second_token = holder.ask("token")
            self.write(holder, hold)
        holder.ask("release")

    def write(self, holder: Holder, hold: Hold) -> None:
        text = f"{hold.library}@{hold.asked}"
        for port in FILE_SERVERS.values():
            assert holder.ask("write", port, text), f"{hold.library} did not reach a file server"
        self.written[text] = hold

    def pause(self, holder: Holder, hold: Hold) -> None:
        with holder.paused():
            time.sleep(TTL)
            self.wait_for("a later holder's write", lambda: any(map(hold.precedes, [*self.written.values()])))

    def kill(self, holder: Holder, _: Hold) -> None:
        holder.process.kill()
        holder.process.communicate()
        holder.start()

    def lose_cluster(self, holder: Holder, hold: Hold) -> None:
        with holder.paused():
            self.gryadkactl("backup", f"{holder.library}.backup")
            self.phase(f"after the backup of {holder.library}'s lock")
            self.cluster.stop(*NODES)
            for node in NODES:
                shutil.rmtree(self.cluster.directory / self.cluster.name(node))
                self.cluster.start(node, "--await-restore")
            self.wait_for("the new nodes", lambda: all(self.cluster.send(it, "GET", "/health")[0] for it in NODES))
            self.gryadkactl("restore", f"{holder.library}.backup")
            hold.is_restored = True
        # Its client has to reconnect. The verdicts report a lock that has not come back.
        with suppress(TimeoutError):
            self.wait_for("the restored lock", lambda: holder.ask("token"), seconds=LONG_TTL)

    def gryadkactl(self, *words: str) -> None:
        command = [our_program("gryadkactl"), *words, "--cluster", "cluster.json"]
        result = subprocess.run(command, cwd=self.cluster.directory, capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"gryadkactl {words} failed: {result.stderr}"

    def metric(self, name: str) -> float:
        """Sums it over the nodes."""
        lines = (line for node in NODES for line in self.cluster.send(node, "GET", "/metrics")[1].splitlines())
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name.encode()))

    def hit(self, fault: Fault, library: str, but_node: int | None = None) -> None:
        holder = self.random.choice([it for it in self.holders if it.library == library and it.node != but_node])
        holder.fault = fault
        self.wait_for(f"the end of a fault on {library}", lambda: not holder.fault or self.is_over.is_set())

    def phase(self, name: str) -> None:
        """Lasts until each library has had its turns. The verdicts report one that got none."""

        def have_had_turns() -> bool:
            turns = [hold.library for hold in self.holds if hold.phase == name and hold.token is not None]
            return all(turns.count(library) >= TURNS for library in LIBRARIES)

        assert not self.is_over.is_set(), "a holder has failed"
        began, self.current = time.monotonic(), name
        self.phases.append(name)
        with suppress(TimeoutError):
            self.wait_for(name, have_had_turns)
        self.current = BETWEEN
        highest = max((hold.token or 0 for hold in self.holds), default=0)
        say(f"{name}: {time.monotonic() - began:.1f} s, highest token {highest}")

    def upset(self) -> None:
        cluster = self.cluster
        self.phase("calm")
        for library in LIBRARIES:
            self.hit(Fault(self.pause), library)
        for fault in (Fault(self.pause, is_before_token=True), Fault(self.kill)):
            self.hit(fault, self.random.choice(LIBRARIES))
        self.phase("after faults on holders")

        # The lock is the only key that is ever deleted.
        collected, self.is_idle = self.metric("gryadka_collected_keys_total"), True
        self.wait_for("a collection", lambda: self.metric("gryadka_collected_keys_total") > collected)
        self.is_idle = False
        self.phase("after a collection")

        acceptor = f"a{cluster.name(self.random.choice(NODES))}"
        self.gryadkactl("acceptors", "shrink", acceptor)
        self.phase(f"without {acceptor}")
        self.gryadkactl("acceptors", "wipe", acceptor)
        self.gryadkactl("acceptors", "grow", acceptor)
        self.phase(f"with an emptied {acceptor}")

        with cluster.killed(node := self.random.choice(NODES)):
            shutil.rmtree(cluster.directory / cluster.name(node))
        self.gryadkactl("status", "--wait", "2m")
        self.phase(f"after the repair of {cluster.name(node)}")

        # Each node is hit once, so some quorums need the repaired one.
        faults = self.random.sample([cluster.paused, cluster.killed, cluster.partitioned], 3)
        for node, fault, library in zip(NODES, faults, self.random.sample(LIBRARIES, 3), strict=True):
            with fault(node):
                self.hit(Fault(self.pause), library, but_node=node)
                self.phase(f"while {cluster.name(node)} is {fault.__name__}")

        for library in self.random.sample(LIBRARIES, 3):
            self.hit(Fault(self.lose_cluster, LONG_TTL), library)
            self.phase(f"after the restore of {library}'s lock")

    def play(self) -> None:
        with ThreadPoolExecutor(len(self.holders)) as pool:
            competitors = [pool.submit(self.compete, holder) for holder in self.holders]
            for competitor in competitors:
                competitor.add_done_callback(lambda _: self.is_over.set())
            try:
                self.upset()
            finally:
                self.is_over.set()
                for competitor in competitors:
                    competitor.result()


def start_file_server(directory: Path, mode: str) -> Path:
    """Returns its log. Like the holders, it ends with the namespace."""
    log = directory / f"{mode}.log"
    command = [sys.executable, HERE / "file_server.py", str(FILE_SERVERS[mode]), directory / mode, f"--{mode}"]
    with log.open("w") as output:
        subprocess.Popen(command, stdout=output)
    wait_for("a file server", log.read_text)
    return log


def read_writes(log: Path, written: dict[str, Hold]) -> Writes:
    lines = [json.loads(line) for line in log.read_text().splitlines()[1:]]
    assert log.with_suffix("").read_text() == [text for text, is_accepted in lines if is_accepted][-1]
    return [(written[text], is_accepted) for text, is_accepted in lines]


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--node", required=True)
    parser.add_argument("--installed", type=Path, required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--patience", type=float, default=60)
    options = parser.parse_args()
    os.environ["NODE_PATH"] = str(options.installed / "node_modules")
    commands = {
        "redis-py": [sys.executable, HERE / "holder.py"],
        "node-redlock": [options.node, HERE / "holder.js"],
        "redsync": [options.installed / "go-holder"],
    }
    with (
        workspace() as directory,
        AdministeredCluster(
            "caspaxos", directory, settings=SETTINGS, serves_redis=True, request_seconds=5
        ) as cluster,
    ):
        logs = [start_file_server(directory, mode) for mode in FILE_SERVERS]
        # Each library uses two nodes, and so outlasts a fault on one.
        holders = [
            Holder(it, node, [*commands[it], str(cluster.redis_ports[node])], directory / f"{it}-{node}.log")
            for unused, it in enumerate(LIBRARIES)
            for node in NODES
            if node != unused
        ]
        run = Run(cluster, holders, options.seed, options.patience)
        try:
            run.play()
        finally:
            (directory / "holds.log").write_text("".join(f"{hold}\n" for hold in run.holds))
        checked, unchecked = (read_writes(log, run.written) for log in logs)
        for library in LIBRARIES:
            figure(f"tokens of {library}", sum(it.library == library and bool(it.token) for it in run.holds))
        figure("writes to each file server", len(checked))
        figure("stale writes rejected with the check", stale(checked, False))
        figure("stale writes accepted without the check", stale(unchecked, True))
        failures = judge(run.holds, checked, unchecked, run.phases)
        for what, count in failures.items():
            figure(what, count, 0)
        assert not any(failures.values()), f"fencing has failed with seed {options.seed}"


if __name__ == "__main__":
    main()
