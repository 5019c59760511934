"""The states. Each generator enters one, yields the member that it has harmed, and recovers."""

import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from harness import b64, wait_for
from health.systems import DISK_BYTES, MEMORY_KIB, MIB, QUOTA_BYTES, SYSTEMS, System

Steps = Iterator[int | None]
OURS, ETCD_FLAGS = SYSTEMS[1:], SYSTEMS[:2]
LARGE_BYTES = 100_000
REPAIRING = "gryadka_repair_under_way"


@dataclass(frozen=True)
class State:
    steps: Callable[[System], Steps]
    systems: tuple[str, ...] = SYSTEMS
    # Whether the members that were not harmed serve. Otherwise all puts fail.
    serves: bool = True
    # Whether the harmed member must serve too.
    is_harmless: bool = False
    lacks_space: bool = False
    # Whether the harmed member does not count toward a quorum.
    has_non_voter: bool = False
    # The metrics must show one of these warnings on some member, or one of these faults on each
    # member that does not serve.
    warning: str = ""
    faults: tuple[str, ...] = ()
    # One of these must fire first. Without any, no alert may be active.
    alerts: tuple[str, ...] = ()
    members: int = 3
    has_tls: bool = False
    variables: dict[str, str] = field(default_factory=dict)


def healthy(_: System) -> Steps:
    yield None


def one_down(system: System) -> Steps:
    node = system.follower()
    system.stop(node)
    yield node
    system.start(node)


def no_quorum(system: System) -> Steps:
    survivor = system.leader() if system.has_v3 else 0
    system.stop(*(node for node in system.nodes if node != survivor))
    yield None
    system.start_exited()


def isolated(system: System) -> Steps:
    node = system.leader() if system.has_v3 else 0
    with system.partitioned(node):
        yield node


def learner(system: System) -> Steps:
    node = system.size
    # etcd rejects changes of the membership until its members have been connected for 5 s.
    add = partial(system.call, 0, "cluster/member/add", peerURLs=[system.url(node, "peer")])
    member = wait_for("a learner", lambda: add(isLearner=True), 0.5)["member"]["ID"]
    system.start(node, "--initial-cluster-state=existing")
    wait_for("the learner to listen", lambda: system.call(node, "maintenance/status"), 0.3)
    yield node
    wait_for("a promotion", lambda: system.call(0, "cluster/member/promote", ID=member), 0.5)


def free_the_quota(system: System) -> None:
    deleted = system.v3("kv/deleterange", key=b64(b"data/"), range_end=b64(b"data0"))
    if system.is_ours and "ETCD_AUTO_COMPACTION_MODE" not in system.variables:
        return
    system.v3("kv/compaction", revision=deleted["header"]["revision"], physical=True)
    for node in system.nodes:
        wait_for("a defragmentation", partial(defragment, system, node))
    for alarm in system.v3("maintenance/alarm").get("alarms", []):
        system.v3("maintenance/alarm", action="DEACTIVATE", **alarm)


def defragment(system: System, node: int) -> bool:
    return system.call(node, "maintenance/defragment") is not None


def full_quota(system: System) -> Steps:
    for size in (LARGE_BYTES, 5000, 200):
        wait_for("a full quota", lambda size=size: b"space exceeded" in system.put(0, size)[1], 0)
    yield None
    free_the_quota(system)


def low_quota(system: System) -> Steps:
    for _ in range(int(0.83 * QUOTA_BYTES / LARGE_BYTES)):
        assert system.put(0, LARGE_BYTES)[0] == 200
    yield None
    free_the_quota(system)


def low_disk(system: System) -> Steps:
    node = system.follower()
    room = system.await_metric(node, "gryadka_disk_room_bytes")
    reserve = shutil.disk_usage(system.data(node)).free - int(room)
    system.leave_free(node, reserve + 200 * MIB)
    ballast = system.data(node) / "other.log"
    ballast.write_bytes(bytes(180 * MIB))
    yield node
    ballast.unlink()
    system.resize_disk(node, DISK_BYTES)


def full_disks(system: System, is_all: bool) -> Steps:
    nodes = system.nodes if is_all else [system.follower()]
    for node in nodes:
        system.leave_free(node, 0)
    if system.is_ours:
        for node in nodes:
            system.await_metric(node, "gryadka_disk_full")
    else:
        # etcd notices only when a file must grow, and then exits.
        writer = (nodes[0] + 1) % system.size
        with suppress(TimeoutError):
            wait_for("an exit", lambda: is_stopped_by_put(system, writer, nodes[0]), 0.2, 10)
    yield None if is_all else nodes[0]
    for node in nodes:
        system.resize_disk(node, DISK_BYTES)
    if not system.is_ours:
        system.start_exited()


def is_stopped_by_put(system: System, writer: int, node: int) -> bool:
    return system.put(writer, LARGE_BYTES)[0] != 200 or system.has_exited(node)


def full_memory(system: System, is_all: bool) -> Steps:
    nodes = system.nodes if is_all else [system.follower()]
    for node in nodes:
        system.limit_memory(node, 1024)
    for node in nodes:
        system.await_metric(node, "gryadka_memory_full")
    yield None if is_all else nodes[0]
    for node in nodes:
        system.limit_memory(node, MEMORY_KIB)


def wrong_certificate(system: System) -> Steps:
    """A member restarts with a peer certificate that the cluster's CA has not signed."""
    node = system.follower()
    openssl = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365
        -subj /CN=stranger -addext subjectAltName=IP:127.0.0.1
        -addext basicConstraints=CA:FALSE -keyout wrong.key -out wrong.pem"""
    subprocess.run(openssl.split(), cwd=system.directory, check=True, capture_output=True)
    system.stop(node)
    system.start(node, "--peer-cert-file=wrong.pem", "--peer-key-file=wrong.key")
    if system.is_ours:
        wait_for("it to listen", lambda: system.has_exited(node) or system.metrics(node), 0.3, 30)
    yield node
    system.stop(node)
    system.start(node)


def shell(command: str, *arguments: Path) -> None:
    subprocess.run(["sh", "-ec", command, "sh", *arguments], check=True)


def roll_back(system: System, node: int) -> None:
    """Stops a member, and gives it an old copy of its data."""
    data, old = system.data(node), system.directory / "old"
    with system.stopped(node):
        shell('cp -a --sparse=always "$1" "$2"', data, old)
    # Each start raises the generation, by which the others recognize an old copy.
    with system.stopped(node):
        pass
    wait_for("readiness", lambda: system.send(node, "GET", "/readyz")[0] == 200)
    system.stop(node, how=signal.SIGTERM)
    shell('find "$1" -mindepth 1 -delete; cp -aT "$2" "$1"', data, old)


def await_safety_copies(system: System, node: int) -> list[Path]:
    """Also waits for the end of the repair that has left them."""

    def copies() -> list[Path]:
        return [*system.data(node).glob("**/kept-*"), *system.data(node).glob("safety-copies/*")]

    def is_repaired() -> bool:
        return system.metrics(node).get(REPAIRING) == 0 and system.serves(node)

    wait_for("a safety copy", copies, 0.3, system.start_seconds)
    wait_for("the repair to end", is_repaired, 0.3, system.start_seconds)
    return copies()


@contextmanager
def slow_snapshot(system: System, node: int) -> Iterator[None]:
    """A snapshot takes a minute to arrive, but packets below 4 KiB are not delayed."""
    for _ in range(60):
        assert system.put((node + 1) % system.size, LARGE_BYTES)[0] == 200
    port = system.port(node, "peer")
    # All clusters share the interface.
    shell(f"""tc qdisc add dev lo root handle 1: htb 2>/dev/null || true
        tc class add dev lo parent 1: classid 1:{port:x} htb rate 1mbit
        for length_bit in 0x1000 0x2000 0x4000 0x8000; do
          tc filter add dev lo parent 1: prio {port} protocol ip u32 flowid 1:{port:x} \
            match ip dport {port} 0xffff match u16 $length_bit $length_bit at 2
        done""")
    yield
    shell(f"tc filter del dev lo parent 1: prio {port}")


@contextmanager
def no_room_for_a_copy(system: System, node: int) -> Iterator[None]:
    """An acceptor's repair waits until it can save its safety copy."""
    copies = system.data(node) / "safety-copies"
    shell('mkdir -p "$1"; mount -t tmpfs -o size=4k copies "$1"', copies)
    yield
    shell(f'mount -o remount,size={DISK_BYTES} "$1"', copies)


def repair(system: System) -> Steps:
    node = system.follower()
    roll_back(system, node)
    with (slow_snapshot if system.has_v3 else no_room_for_a_copy)(system, node):
        system.start(node)
        system.await_metric(node, REPAIRING)
        yield node
        assert system.metrics(node).get(REPAIRING), "the repair ended before it was probed"
    for copy in await_safety_copies(system, node):
        shutil.rmtree(copy)


def safety_copy(system: System) -> Steps:
    node = system.follower()
    roll_back(system, node)
    system.start(node)
    copies = await_safety_copies(system, node)
    yield node
    for copy in copies:
        shutil.rmtree(copy)


LEADERLESS = ("NoLeader", "WritesStalled", "AcceptorBlocksWrites")
PARTITIONED = (*LEADERLESS, "AcceptorSilent", "NoQuorum")
DISK = {"lacks_space": True, "faults": ("disk", "others_full"), "alerts": ("DiskFull",)}
MEMORY = {
    "systems": OURS,
    "lacks_space": True,
    "faults": ("memory", "others_full"),
    "alerts": ("MemoryFull", "WritesRejected"),
}
STATES = {
    "healthy": State(healthy),
    "one-down": State(one_down, alerts=("NodeDown", "AcceptorSilent")),
    "no-quorum": State(
        no_quorum, serves=False, faults=("no_quorum",), alerts=("NodeDown", *LEADERLESS)
    ),
    "isolated": State(isolated, faults=("no_quorum",), alerts=PARTITIONED),
    "learner": State(learner, ETCD_FLAGS, has_non_voter=True, members=4),
    "low-quota": State(low_quota, ("gryadka-etcd",), warning="quota_low", alerts=("QuotaLow",)),
    "full-quota": State(
        full_quota,
        ETCD_FLAGS,
        serves=False,
        lacks_space=True,
        faults=("quota",),
        alerts=("QuotaFull",),
    ),
    "quota-alarm": State(
        full_quota,
        ("gryadka-etcd",),
        serves=False,
        lacks_space=True,
        faults=("nospace_alarm",),
        alerts=("Alarm",),
        variables={"ETCD_AUTO_COMPACTION_MODE": "periodic"},
    ),
    "low-disk": State(low_disk, OURS, is_harmless=True, warning="disk_low", alerts=("DiskLow",)),
    "full-disk-one": State(partial(full_disks, is_all=False), **DISK),
    "full-disk-all": State(partial(full_disks, is_all=True), serves=False, **DISK),
    "full-memory-one": State(partial(full_memory, is_all=False), **MEMORY),
    "full-memory-all": State(partial(full_memory, is_all=True), serves=False, **MEMORY),
    "wrong-certificate": State(
        wrong_certificate,
        ETCD_FLAGS,
        faults=("no_quorum",),
        alerts=("NoLeader", "NodeDown"),
        has_tls=True,
    ),
    "repair": State(
        repair,
        OURS,
        has_non_voter=True,
        alerts=("SafetyCopy", "MemberNotServing", "NoFaultTolerance"),
    ),
    "safety-copy": State(
        safety_copy, OURS, is_harmless=True, warning="safety_copy", alerts=("SafetyCopy",)
    ),
}
RECOVERED = STATES["healthy"]
