"""Asks one member for a put, and then for a get and everything that reports on its health."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from cluster import etcd_program, our_program
from harness import b64
from health.systems import PATIENCE_SECONDS, System

HEALTH, READY, LIVE = "/health", "/readyz", "/livez"
HEALTH_BUT_SPACE = "/health?exclude=NOSPACE"
ENDPOINT, ERRORS, ALARMS = "endpoint health", "Status errors", "alarm list"
GRPC, STATUS = "gRPC health", "gryadkactl status"
READS, WRITES = "gryadka_serves_reads", "gryadka_serves_writes"
# Length-prefixed messages of grpc.health.v1.
EMPTY_REQUEST, SERVING = bytes(5), b"\0\0\0\0\2\x08\1"


@dataclass(frozen=True)
class Result:
    # None if the member lacks this probe.
    is_green: bool | None
    text: str = field(default="", compare=False)


NO_RESPONSE = Result(False, "no response")
DOWN = Result(False, "is down")
MISSING = Result(None, "missing")


@dataclass(frozen=True)
class Reading:
    put: Result
    # A linearizable read.
    get: Result
    probes: dict[str, Result]
    # The faults and warnings in its metrics.
    causes: frozenset[str] = frozenset()

    @property
    def serves(self) -> bool:
        return bool(self.put.is_green and self.get.is_green)

    def contradicts(self, probe: str) -> bool:
        """A Raft member that is catching up takes puts but no gets, so either color is true."""
        is_green = self.probes[probe].is_green
        if is_green is None:
            return False
        if probe == READS:
            return is_green != self.get.is_green
        return not self.put.is_green if is_green else self.serves


def http(system: System, node: int, path: str) -> Result:
    status, _ = system.send(node, "GET", path)
    return Result(status == 200, str(status)) if status else NO_RESPONSE


def listed(system: System, node: int, method: str, name: str) -> Result:
    """Green if the response has no entries of this name."""
    status, body = system.send(node, "POST", f"/v3/maintenance/{method}", "{}")
    if status != 200:
        return Result(False, str(status)) if status else NO_RESPONSE
    entries = json.loads(body).get(name, [])
    words = re.findall(r"NOSPACE|CORRUPT|no leader", str(entries))
    return Result(not entries, ", ".join(sorted(set(words))) or ("some" if entries else "none"))


def run(*words: str | Path, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes] | None:
    try:
        # An extra second lets a program with a timeout of its own report it.
        timeout = PATIENCE_SECONDS + 1
        return subprocess.run(words, input=stdin, capture_output=True, timeout=timeout, check=False)
    except subprocess.TimeoutExpired:
        return None


def trust(system: System) -> list[str]:
    return ["--cacert", str(system.certificates / "ca.pem")] * system.has_tls


def command(system: System, node: int, *words: str | Path) -> Result:
    done = run(*words, "--endpoints", system.url(node), *trust(system))
    return Result(done.returncode == 0, f"exit {done.returncode}") if done else NO_RESPONSE


def grpc_health(system: System, node: int) -> Result:
    curl = "curl -s --http2-prior-knowledge -H content-type:application/grpc --data-binary @-"
    url = f"{system.url(node)}/grpc.health.v1.Health/Check"
    done = run(*curl.split(), *trust(system), url, stdin=EMPTY_REQUEST)
    if not done or done.returncode:
        return NO_RESPONSE
    return Result(True, "SERVING") if done.stdout == SERVING else Result(False, "not SERVING")


def get(system: System, node: int) -> Result:
    if system.has_v3:
        status, _ = system.send(node, "POST", "/v3/kv/range", json.dumps({"key": b64(b"probe")}))
    else:
        status, _ = system.request(node, "GET", "probe", quorum="true")
    return outcome(status)


def outcome(status: int) -> Result:
    return Result(status == 200, "works" if status == 200 else f"fails: {status or 'no response'}")


def put(system: System, node: int) -> Result:
    status, body = system.put(node)
    if status == 507 or b"space exceeded" in body:
        return Result(False, "no space")
    return outcome(status)


def read(system: System, node: int) -> Reading:
    if system.has_exited(node):
        return Reading(DOWN, DOWN, {})
    probes = {it: partial(http, system, node, it) for it in (HEALTH, HEALTH_BUT_SPACE, READY, LIVE)}
    if system.has_v3:
        etcdctl = [etcd_program("etcdctl"), f"--command-timeout={PATIENCE_SECONDS}s"]
        probes[ENDPOINT] = partial(command, system, node, *etcdctl, "endpoint", "health")
        probes[ERRORS] = partial(listed, system, node, "status", "errors")
        probes[ALARMS] = partial(listed, system, node, "alarm", "alarms")
        probes[GRPC] = partial(grpc_health, system, node)
    if system.is_ours:
        probes[STATUS] = partial(command, system, node, our_program("gryadkactl"), "status", "--no-discovery")
    # etcd's quota alarm, and a CASPaxos node beside a full quorum, need a rejected write first.
    written = put(system, node)
    with ThreadPoolExecutor(len(probes) + 1) as pool:
        got = pool.submit(get, system, node)
        pending = {name: pool.submit(probe) for name, probe in probes.items()}
        metrics = system.metrics(node) if system.is_ours else {}
        results = {name: it.result() for name, it in pending.items()}
    for name in (READS, WRITES) if system.is_ours else ():
        if name in metrics:
            results[name] = Result(metrics[name] == 1, f"{metrics[name]:g}")
        else:
            results[name] = MISSING if metrics else NO_RESPONSE
    active = "\n".join(name for name, value in metrics.items() if value)
    causes = re.findall(r'gryadka_health_(?:fault|warning){cause="(\w+)"}', active)
    return Reading(written, got.result(), results, frozenset(causes))


def read_all(system: System) -> dict[str, Reading]:
    nodes = sorted({*system.nodes, *system.processes})
    with ThreadPoolExecutor(len(nodes)) as pool:
        return dict(zip(map(system.name, nodes), pool.map(partial(read, system), nodes)))
