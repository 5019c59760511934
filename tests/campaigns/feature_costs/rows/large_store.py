"""Three members with hundreds of megabytes. These rows also record times and disk use."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from threading import Event

from feature_costs import messages as pb
from feature_costs.row import row
from feature_costs.rows.maintenance import compact
from feature_costs.servers import Site, try_call
from harness import wait_for
from protobuf import Message

OBJECT_BYTES, LARGE_VALUE_BYTES = 4000, 64 << 10
PROBE_INTERVAL_SECONDS = 0.02
# Disk use counts as final once it has not fallen for this long.
REST_SECONDS = 10

ELECTIONS, FAILURES, LONGEST_PUT = "elections", "bursts with a failed put", "longest put, ms"
CATCH_UP, FREEING = "seconds to catch up", "seconds until the space is free"
DISK_LEFT, DISK_PER_LIVE_BYTE = "share of disk use left", "disk use over live data"


def without_quota(site: Site, _size: int) -> None:
    site.serve(site.members("--quota-backend-bytes=-1", size=3))
    site.client = site.connect(1, site.cluster.leader())


def write(site: Site, keys: list[bytes], value_bytes: int) -> None:
    """Each key is an entry of the Raft log. Puts may time out on a busy disk, so they are repeated."""

    def has_written(puts: list[Message]) -> bool:
        with suppress(AssertionError):
            site.client.call_all("KV/Put", puts)
            return True
        return False

    for some in pb.chunks(keys, 250):
        puts = [pb.Put(key=it, value=pb.value(value_bytes)) for it in some]
        wait_for("the puts to succeed", partial(has_written, puts))


def disk_bytes(site: Site) -> int:
    total = 0
    for path in site.cluster.directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def term(site: Site) -> int:
    return int(site.cluster.v3("maintenance/status")["raftTerm"])


@contextmanager
def writing(site: Site, puts: list[Message]) -> Iterator[None]:
    """Repeats a burst of these puts at the leader during the block. Records the longest burst, and
    the number of bursts in which a put has failed. A single put is a probe, and pauses.
    """
    client, is_over = site.connect(1, site.cluster.leader()), Event()

    def write_bursts() -> None:
        longest_seconds, failures = 0.0, 0
        while not is_over.wait(PROBE_INTERVAL_SECONDS if len(puts) == 1 else 0):
            began = time.monotonic()
            try:
                client.call_all("KV/Put", puts, depth=len(puts))
            except AssertionError:
                failures += 1
            longest_seconds = max(longest_seconds, time.monotonic() - began)
        site.figures |= {LONGEST_PUT: longest_seconds * 1000, FAILURES: failures}

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write_bursts)
        try:
            yield
        finally:
            is_over.set()
    writer.result()


def least_disk_use(site: Site) -> tuple[int, float]:
    """The lowest disk use in bytes, and when it was reached."""
    least = disk_bytes(site), time.monotonic()
    while time.monotonic() < least[1] + REST_SECONDS:
        time.sleep(REST_SECONDS / 10)
        least = min(least, (disk_bytes(site), time.monotonic()))
    return least


@row(100, "MB", without_quota)
def large_compaction(site: Site, megabytes: int) -> None:
    """Deletes and compacts three quarters of the data, while 64 clients write."""
    first_term, count = term(site), megabytes * 10**6 // LARGE_VALUE_BYTES
    # Every fourth key stays, so that the store must move live data to free any file.
    write(site, [b"%s/%08d" % (b"deleted" if it % 4 else b"kept", it) for it in range(count)], LARGE_VALUE_BYTES)
    full = disk_bytes(site)
    with site.measured(), writing(site, pb.puts(64, 100)):
        began = time.monotonic()
        site.client.call("KV/DeleteRange", pb.Delete(**pb.prefix(b"deleted/")))
        compact(site)
        least, reached = least_disk_use(site)
    site.figures |= {ELECTIONS: term(site) - first_term, DISK_LEFT: least / full, FREEING: reached - began}


def twice_written(site: Site, count: int, absent: int | None = None) -> None:
    """Writes and replaces each object, and compacts the history. `absent` is killed in between."""
    keys = list(map(pb.key, range(count)))
    write(site, keys, OBJECT_BYTES)
    if absent is not None:
        site.cluster.stop(absent)
    write(site, keys, OBJECT_BYTES)
    compact(site)


@row(10_000, "objects", without_quota)
def large_catch_up(site: Site, count: int) -> None:
    """A follower returns after every value of 4 KB was replaced."""
    cluster = site.cluster
    follower = (cluster.leader() + 1) % cluster.size
    twice_written(site, count, absent=follower)
    last = site.client.revision()

    def has_caught_up() -> bool:
        status = try_call(cluster.port(follower), "Maintenance/Status", {})
        return bool(status and pb.revision(status) >= last)

    with site.measured(), writing(site, [pb.Put(key=b"probe")]):
        began = time.monotonic()
        cluster.start(follower)
        wait_for("the follower to catch up", has_caught_up, PROBE_INTERVAL_SECONDS, seconds=600)
        site.figures[CATCH_UP] = time.monotonic() - began


@row(10_000, "objects", without_quota)
def large_defragment(site: Site, count: int) -> None:
    """All members, after every value of 4 KB was replaced."""
    twice_written(site, count)
    with site.measured():
        for node in site.cluster.nodes:
            site.connect(1, node).call("Maintenance/Defragment", {})
        least, _ = least_disk_use(site)
    site.figures[DISK_PER_LIVE_BYTE] = least / (count * OBJECT_BYTES * site.cluster.size)
