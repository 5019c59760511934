"""Floods a member on cgroup v2, inside lib/guest.sh. See `bin/campaign cgroup-v2 --help`."""

import array
import json
import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import time
from argparse import ArgumentParser
from base64 import b64encode
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from threading import Barrier

from grpc_calls import GRANT, LOCK, PUT, RANGE, WATCH, Calls, encode, request
from grpc_socket import prefixed, varint
from harness import figure, say, wait_for

PORT = 2379
# The flooder's address. Modest clients use 127.0.0.1.
SOURCE = "127.0.0.2"
TXN = "/etcdserverpb.KV/Txn"
UNIT = "gryadka-etcd.service"
UNITS = Path("/etc/systemd/system")
LOG = Path("/var/log/member.log")
SO_ATTACH_FILTER = 26
WATCHERS, EVENTS, EVENT_BYTES = 600, 8, 20_000
# A stream takes about 10 KiB, so this many are more than fit.
STREAMS_PER_MIB = 150
# This many puts of 100 KB, as JSON, are more than fit.
PUTS_PER_MIB = 9
# The container has a cgroup namespace, in which its own group is the root. "+" lifts the unit's
# sandbox, which forbids that.
POD = """Slice=pods.slice
Environment=GRYADKA_MEMORY_LIMIT_BYTES={limit}
ExecStart=
ExecStart=+/usr/bin/unshare --cgroup --mount sh -c \
'umount /sys/fs/cgroup && mount -t cgroup2 -o ro none /sys/fs/cgroup && exec gryadka-etcd'
"""


def systemctl(*words: str) -> str:
    return subprocess.check_output(["systemctl", *words], text=True)


class Member:
    """A new member under the shipped unit, and the flooder's connections to it."""

    def __init__(self, mib: int, is_pod: bool) -> None:
        self.mib = mib
        self.connections: list[Calls] = []
        limit = f"MemoryMax={mib}M\n"
        settings = POD.format(limit=mib << 20) if is_pod else limit
        # A restart would hide a kill.
        settings += f"Restart=no\nStandardOutput=truncate:{LOG}\n"
        (UNITS / "pods.slice").write_text(f"[Slice]\n{limit}")
        (UNITS / f"{UNIT}.d").mkdir(exist_ok=True)
        (UNITS / f"{UNIT}.d/campaign.conf").write_text(f"[Service]\n{settings}")
        for parent in ("/var/lib", "/var/log"):
            shutil.rmtree(f"{parent}/gryadka-etcd", ignore_errors=True)
        systemctl("daemon-reload")
        systemctl("start", UNIT)
        self.group = Path("/sys/fs/cgroup" + systemctl("show", "-P", "ControlGroup", UNIT).strip())
        self.peak_mib = {"anon": 0, "sock": 0}
        wait_for("the member to serve", serves_modest_client)
        self.start_of_flood = len(LOG.read_text())

    def close(self) -> None:
        if self.runs():
            systemctl("kill", "--signal=KILL", UNIT)
        systemctl("stop", UNIT)
        for calls in self.connections:
            calls.close()

    def runs(self) -> bool:
        """Also samples its memory."""
        try:
            stat = dict(map(str.split, (self.group / "memory.stat").read_text().splitlines()))
            for name, peak in self.peak_mib.items():
                self.peak_mib[name] = max(peak, int(stat[name]) >> 20)
            return bool((self.group / "cgroup.procs").read_text())
        except OSError:
            return False

    def connect(self) -> Calls:
        self.connections.append(Calls(PORT, source=SOURCE))
        return self.connections[-1]

    def warnings(self) -> list[str]:
        flood = LOG.read_text()[self.start_of_flood :]
        return re.findall(r"(?im)^.*\bwarn.*(?:memory|reject|closed).*", flood)


def serves_modest_client() -> bool:
    key = f"/modest/{time.monotonic()}"
    with suppress(OSError), closing(Calls(PORT)) as calls:
        calls.call(PUT, key, "value")
        return b"value" in calls.call(RANGE, key).get(2, b"")
    return False


def transaction(puts: Iterable[bytes]) -> bytes:
    """`success` is field 2 of a transaction, and `request_put` is field 2 of an operation."""

    def field_2(message: bytes) -> bytes:
        return b"\x12" + varint(len(message)) + message

    return prefixed(b"".join(field_2(field_2(put)) for put in puts))


def flood_keys(member: Member) -> str:
    """The names are long, so that few keys fill the memory."""
    calls = member.connect()
    keys = rejections = 0
    while rejections < 10 and member.runs():
        puts = (encode(b"/logs/" + os.urandom(4000), "v") for _ in range(25))
        try:
            calls.read(calls.start(TXN, transaction(puts)))
            keys, rejections = keys + 25, 0
        except OSError:
            rejections += 1
            time.sleep(0.2)
    return f"{keys} keys were stored"


def cut_off(calls: Calls) -> None:
    """Drops all packets for this socket, as a failed switch would."""
    program = array.array("B", struct.pack("HBBI", 6, 0, 0, 0))
    pointer = struct.pack("HP", 1, program.buffer_info()[0])
    calls.socket.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, pointer)


def flood_watchers(member: Member) -> str:
    watchers = stored = 0
    for _ in range(WATCHERS):
        with suppress(OSError):
            calls = member.connect()
            calls.read(calls.start(WATCH, request(encode("/config")), is_last=False))
            cut_off(calls)
            watchers += 1
    for _ in range(EVENTS):
        with suppress(OSError), closing(Calls(PORT)) as calls:
            calls.call(PUT, "/config", bytes(EVENT_BYTES))
            stored += 1
        time.sleep(0.5)
        if not member.runs():
            break
    return f"{watchers} watchers were cut off, and {stored} of {EVENTS} puts succeeded"


def leak(member: Member, method: str, message: bytes, is_last: bool) -> str:
    """Opens 1,000 streams on each connection, until the member has ended 1,000 of them."""
    opened = ended = 0
    while opened < member.mib * STREAMS_PER_MIB and ended < 1000 and member.runs():
        opened += 1000
        try:
            calls = member.connect()
            for _ in range(10):
                for _ in range(100):
                    calls.start(method, message, is_last)
                # This waits until the member has caught up.
                with suppress(OSError):
                    calls.call(RANGE, "absent")
            ended += 1000 - len(calls.streams())
        except OSError:
            ended += 1000
    return f"{opened} streams were opened, and {ended} of them rejected"


def flood_streams(member: Member) -> str:
    return leak(member, WATCH, request(encode("/config")), is_last=False)


def flood_locks(member: Member) -> str:
    calls = member.connect()
    holder, waiter = (calls.call(GRANT, 3600)[2] for _ in range(2))
    calls.call(LOCK, "/lock", holder)
    return leak(member, LOCK, request("/lock", waiter), is_last=True)


def flood_sockets(member: Member) -> str:
    body = json.dumps({"key": "YQ==", "value": b64encode(bytes(100_000)).decode()})
    head = f"POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n"

    def put(link: socket.socket) -> bool:
        start.wait()
        with suppress(OSError):
            link.sendall((head + body).encode())
            return link.recv(12).endswith(b"200")
        return False

    with ExitStack() as stack:
        address = ("127.0.0.1", PORT)
        links = [
            stack.enter_context(socket.create_connection(address, 30, (SOURCE, 0)))
            for _ in range(member.mib * PUTS_PER_MIB)
        ]
        start = Barrier(len(links))
        served = sum(stack.enter_context(ThreadPoolExecutor(len(links))).map(put, links))
    return f"{len(links)} puts were sent at once, and {served} succeeded"


SCENES: dict[str, Callable[[Member], str]] = {
    "keys": flood_keys,
    "watchers": flood_watchers,
    "streams": flood_streams,
    "locks": flood_locks,
    "sockets": flood_sockets,
    "pod": flood_keys,
}


def run(scene: str, mib: int) -> None:
    with closing(Member(mib, is_pod=scene == "pod")) as member:
        say(f"{scene}: {SCENES[scene](member)}")
        with suppress(TimeoutError):
            wait_for("a warning", lambda: not member.runs() or member.warnings(), seconds=5)
        with suppress(TimeoutError):
            wait_for("a write", lambda: not member.runs() or serves_modest_client(), 0.5, 20)
        serves = serves_modest_client()
        for line in member.warnings()[:3]:
            say(f"{scene}: {line[:250]}")
        if not member.runs():
            say(f"{scene}: the unit's result is {systemctl('show', '-P', 'Result', UNIT).strip()}")
        say(f"{scene}: highest samples in MiB, of {mib}: {member.peak_mib}")
        figure(f"{scene}: member killed", not member.runs(), 0)
        figure(f"{scene}: nothing logged", not member.warnings(), 0)
        figure(f"{scene}: modest client not served", not serves, 0)


def main() -> None:
    parser = ArgumentParser()
    parser.add_argument("--scenes", nargs="+", choices=SCENES, default=list(SCENES))
    parser.add_argument("--mib", type=int, default=64)
    options = parser.parse_args()
    if socket.gethostname() != "guest":
        sys.exit("run this through bin/campaign, because it deletes the unit's data")
    # The loopback's large packets would give each socket a send buffer of megabytes.
    subprocess.run(["ip", "link", "set", "lo", "mtu", "1500"], check=True)
    # As after an installation, the program's own pages are cached outside the limit.
    Path("/usr/bin/gryadka-etcd").read_bytes()
    for scene in options.scenes:
        run(scene, options.mib)


if __name__ == "__main__":
    main()
