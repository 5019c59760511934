"""Counts the instructions that a member executes for one client's requests, with callgrind.

A member's work depends on real time. A leader delays some messages by 3 to 9 ms so that later ones can
replace them, and takes other paths if a sync lasts 1 ms or a round trip 10 ms. Under callgrind, the
machine's speed would decide all of these. So the counts that have a limit are taken like this:

- The members' clocks run slower, so that peers and disks seem fast on any machine.
- Each request is sent when all members are idle, and includes every message that it causes.
- What timers execute meanwhile is measured in an idle period, and subtracted.
"""

import argparse
import json
import os
import platform
import re
import resource
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import grpc_calls
from cluster import Cluster, our_program
from grpc_calls import PUT, RANGE, Calls
from harness import figure, say, wait_for, workspace

RECORDED = Path(__file__).with_name("recorded.json")
SLOW_CLOCK = Path(__file__).with_name("slow_clock.c")
PUT_AT_LEADER, READ_AT_LEADER = "put at the leader", "read at the leader"
PUT_AT_FOLLOWER = "put at the acknowledging follower"
LIMITED = (PUT_AT_LEADER, READ_AT_LEADER, PUT_AT_FOLLOWER)
BACK_TO_BACK = "put at the leader, back to back"
# The node that runs under callgrind.
COUNTED = 0
CALLGRIND = "valgrind --tool=callgrind --instr-atstart=no --callgrind-out-file=profile -q"
SLOWDOWN = 10
# In real time. The counted member stalls while callgrind translates its code.
ELECTION_TIMEOUT_MS = 50_000
HEARTBEAT_INTERVAL_MS = 1000
# A member's number of threads depends on its cores.
CORES = 2
# valgrind does not start if the limit is huge, as it is in some containers.
MAX_OPEN_FILES = 65_536
KEYS = 20
VALUE = b"x" * 100
# The members are idle after this many samples in a row without work: 25 ms on their clocks,
# in which a spare follower has got the commit index and has rested again.
IDLE_SAMPLES, SAMPLE_SECONDS = 25, 0.001 * SLOWDOWN
# Most timers fire a whole number of times in a second of the members' clocks.
BACKGROUND_SECONDS = SLOWDOWN


@dataclass(frozen=True)
class Window:
    """What the counted member executed in a period."""

    instructions: int
    seconds: float

    def per_request(self, requests: int, idle: "Window") -> int:
        background = idle.instructions / idle.seconds * self.seconds
        return round((self.instructions - background) / requests)


class Counter:
    """Sends requests to a running cluster, and controls callgrind in the counted member."""

    def __init__(self, store: Cluster, profiles: Path | None) -> None:
        self.store, self.profiles = store, profiles

    def control(self, option: str) -> None:
        pid = str(self.store.processes[COUNTED].pid)
        command = ["callgrind_control", control_pipes(self.store.parent), option, pid]
        subprocess.run(command, check=True, capture_output=True, timeout=60)

    def window(self, name: str, work: Callable[[], object]) -> Window:
        self.control("--zero")
        began = time.monotonic()
        work()
        self.control("--dump")
        seconds = time.monotonic() - began
        # callgrind_control exits with 0 even if it did not reach the process.
        profile = wait_for("a profile", lambda: next(self.store.directory.glob("profile.*"), None))
        totals = re.search(rb"^totals: ([1-9]\d*)", profile.read_bytes(), re.MULTILINE)
        assert totals, f"{profile} has no count"
        if self.profiles:
            kept = self.profiles / f"{re.sub('[ ,]+', '-', name)}.callgrind"
            shutil.copyfile(profile, kept)
            say(f"the profile of {name} is {kept}")
        profile.unlink()
        return Window(int(totals[1]), seconds)

    def idle(self, role: str) -> Window:
        self.wait_until_idle()
        return self.window(f"idle {role}", lambda: time.sleep(BACKGROUND_SECONDS))

    def count(self, name: str, method: str, requests: int, pause: Callable[[], None]) -> Window:
        """Sends the requests to the leader, and calls `pause` after each."""
        values = [VALUE] if method == PUT else []
        term = self.term()
        with closing(Calls(self.store.ports[self.store.leader()])) as client:

            def send(count: int) -> None:
                for number in range(count):
                    client.call(method, f"k{number % KEYS}", *values)
                    pause()

            # This creates the keys, and leaves the cost of a new connection out of the count.
            send(KEYS)
            window = self.window(name, lambda: send(requests))
        assert self.term() == term, f"there was an election during the count of {name}"
        return window

    def wait_until_idle(self) -> None:
        """A fixed pause would be too short on a busy machine."""
        samples = 0

        def is_idle() -> bool:
            nonlocal samples
            is_busy = any(has_work(process.pid) for process in self.store.processes.values())
            samples = 0 if is_busy else samples + 1
            return samples >= IDLE_SAMPLES

        wait_for("the members to be idle", is_idle, SAMPLE_SECONDS)

    def term(self) -> int:
        return int(self.store.v3("maintenance/status")["raftTerm"])

    def make_leader(self, node: int) -> None:
        target = str(self.store.member_ids()[node])

        def leads() -> bool:
            if (leader := self.store.leader()) != node:
                self.store.call(leader, "maintenance/transfer-leadership", targetID=target)
            return leader == node

        wait_for(f"node {node + 1} to lead", leads, 0.5)
        self.store.wait_until_healthy()


def control_pipes(directory: Path) -> str:
    """Their default names have the process ID, which another run's namespace can have too."""
    return f"--vgdb-prefix={directory}/vgdb"


def has_work(pid: int) -> bool:
    """Whether a thread of the process runs, or waits for a core or for the disk."""
    for thread in Path(f"/proc/{pid}/task").iterdir():
        # A thread can exit at any time.
        with suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "stat").read_text().rpartition(") ")[2][0] in "RD":
                return True
    return False


@contextmanager
def counting(
    directory: Path, profiles: Path | None, slowdown: int = 1, wrapper: Sequence[str] = ()
) -> Iterator[Counter]:
    """Starts a cluster that the counted member leads. `wrapper` slows the clocks by `slowdown`."""
    callgrind = [*CALLGRIND.split(), control_pipes(directory)]
    with Cluster(
        "raft",
        directory,
        program=our_program("gryadka-etcd"),
        flags=(
            f"--heartbeat-interval={HEARTBEAT_INTERVAL_MS // slowdown}",
            f"--election-timeout={ELECTION_TIMEOUT_MS // slowdown}",
        ),
        wrapper=lambda node: [*wrapper, *(callgrind if node == COUNTED else ())],
    ) as store:
        members = "cluster/member/list"
        wait_for("all names", lambda: all(it.get("name") for it in store.v3(members)["members"]))
        counter = Counter(store, profiles)
        counter.make_leader(COUNTED)
        counter.control("--instr=on")
        yield counter


def count_isolated(directory: Path, requests: int, profiles: Path | None) -> dict[str, int]:
    library = directory / "slow_clock.so"
    compiler = f"cc -O2 -shared -fPIC -DSLOWDOWN={SLOWDOWN}".split()
    subprocess.run([*compiler, "-o", library, SLOW_CLOCK, "-ldl"], check=True)
    with counting(directory, profiles, SLOWDOWN, ["env", f"LD_PRELOAD={library}"]) as counter:

        def count(role: str, methods: dict[str, str]) -> dict[str, int]:
            windows = {
                name: counter.count(name, method, requests, counter.wait_until_idle)
                for name, method in methods.items()
            }
            idle = counter.idle(role)
            return {name: window.per_request(requests, idle) for name, window in windows.items()}

        ids = counter.store.member_ids()
        # A leader relies on the follower with the lowest ID. The peer URLs determine the IDs.
        assert ids[COUNTED] == min(ids), f"set COUNTED to {ids.index(min(ids))}"
        counts = count("leader", {PUT_AT_LEADER: PUT, READ_AT_LEADER: RANGE})
        counter.make_leader(ids.index(max(ids)))
        return counts | count("follower", {PUT_AT_FOLLOWER: PUT})


def count_back_to_back(directory: Path, requests: int, profiles: Path | None) -> dict[str, int]:
    """On the real clock and with the timers, so the result is lower on a faster machine."""
    with counting(directory, profiles) as counter:
        window = counter.count(BACK_TO_BACK, PUT, requests, lambda: None)
    return {BACK_TO_BACK: window.instructions // requests}


def limit(recorded: int) -> int:
    """The largest count that has risen by less than a tenth."""
    return (recorded * 11 - 1) // 10


def report(counts: dict[str, int], recorded: dict[str, int]) -> None:
    for name, count in counts.items():
        goal = limit(recorded[name]) / 1000 if name in LIMITED else None
        figure(f"{name}: thousands of instructions", count / 1000, goal)


def markdown(counts: dict[str, int], recorded: dict[str, int]) -> str:
    lines = ["| request of one client | instructions | recorded |", "|---|---|---|"]
    lines += [f"| {name} | {count} | {recorded.get(name, '-')} |" for name, count in counts.items()]
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--profiles", type=lambda text: Path(text).resolve())
    parser.add_argument("--requests", type=int, default=50)
    parser.add_argument("--markdown", action="store_true", help="print the table of bin/bench")
    options = parser.parse_args()
    if options.requests < 1:
        parser.error("--requests must be at least 1")
    records, machine = json.loads(RECORDED.read_text()), platform.machine()
    if machine not in records and not (options.record or options.markdown):
        parser.error(f"{RECORDED} has no counts for {machine}; add them with --record")
    if options.profiles:
        options.profiles.mkdir(parents=True, exist_ok=True)
    grpc_calls.TIMEOUT = ELECTION_TIMEOUT_MS // 1000
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:CORES])
    with workspace() as directory:
        files = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], MAX_OPEN_FILES)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
        counts = count_isolated(directory, options.requests, options.profiles)
        counts |= count_back_to_back(directory, options.requests, options.profiles)
    if options.record:
        records[machine] = {name: counts[name] for name in LIMITED}
        RECORDED.write_text(json.dumps(records, indent=2) + "\n")
    if options.markdown:
        say(markdown(counts, records.get(machine, {})))
    else:
        report(counts, records[machine])


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        raise SystemExit(130) from None
