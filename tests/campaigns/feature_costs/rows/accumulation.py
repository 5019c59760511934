"""Finds quadratic costs. Each subject piles up one kind of state, and has two rows: its work, and
the restart after a kill, which reads the stored result of that work.
"""

from feature_costs import messages as pb
from feature_costs.client import expect
from feature_costs.row import Row, empty, row
from feature_costs.rows.leases import grant
from feature_costs.rows.maintenance import compact
from feature_costs.servers import Site

# So many keys of this length that the revocation of their lease is stored as a range.
LEASE_KEYS, LEASE_KEY_BYTES = 100, 320
# The unrelated keys for each watcher, or for each deletion of the prefix.
UNRELATED = 20
VERSIONED_KEYS = 4


def restart_after(other: Row) -> Row:
    def work(site: Site, size: int) -> None:
        """The start after a kill that follows the row above."""
        other.work(site, size)
        site.client.close()
        site.cluster.stop(0)
        with site.measured():
            site.serve(site.cluster)

    return Row(f"{other.name}-restart", other.usual_size, other.unit, other.setup, False, work)


def with_unrelated_keys(site: Site, count: int) -> None:
    empty(site, count)
    site.client.put_all(pb.puts(UNRELATED * count, 2))


@row(100, "leases")
def accumulated_leases(site: Site, count: int) -> None:
    """Revokes leases whose keys are interleaved."""
    ids = grant(site.client, count)
    site.client.put_all(
        [
            pb.Put(key=b"%03d/%0*d" % (at, LEASE_KEY_BYTES, lease), value=b"v", lease=lease)
            for lease in ids
            for at in range(LEASE_KEYS)
        ]
    )
    with site.measured():
        site.client.call_all("Lease/LeaseRevoke", [pb.ById(id=it) for it in ids])


@row(500, "watchers", with_unrelated_keys)
def accumulated_watchers(site: Site, count: int) -> None:
    """Each watcher starts at the first revision, and finds its one event after a long history."""
    keys, client = [b"quiet/%08d" % it for it in range(count)], site.connect()
    site.client.put_all([pb.Put(key=it, value=b"v") for it in keys])
    with site.measured():
        send = client.start("Watch/Watch", [], is_last=False)
        for some in pb.chunks(keys, 32):
            send(pb.WatchRequest(create=pb.Watch(key=it, start_revision=1)) for it in some)
            client.await_events(len(some), creations=len(some))


@row(5000, "versions")
def accumulated_versions(site: Site, count: int) -> None:
    """Writes many versions of four keys, replays them in a watch, and compacts them."""
    txn = pb.Txn(success=[pb.Operation(put=it) for it in pb.puts(VERSIONED_KEYS, 2)])
    with site.measured():
        site.client.call_all("KV/Txn", [txn] * count)
        watcher = pb.Watch(**pb.prefix(), start_revision=1, prev_kv=True)
        site.connect().watch([watcher], VERSIONED_KEYS * count)
        compact(site)


@row(500, "deletes", with_unrelated_keys)
def accumulated_deletes(site: Site, count: int) -> None:
    """Repeatedly deletes a prefix that once had many keys."""
    with site.measured():
        for _ in range(count):
            site.client.call("KV/Put", pb.Put(key=pb.key(0)))
            response = site.client.call("KV/DeleteRange", pb.Delete(**pb.prefix()))
    expect(response[pb.DELETE_COUNT], [1], "deleted")


ROWS = [
    it
    for work in (accumulated_leases, accumulated_watchers, accumulated_versions, accumulated_deletes)
    for it in (work, restart_after(work))
]
