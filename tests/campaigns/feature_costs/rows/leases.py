"""Leases, and the locks and elections that rest on them."""

from collections.abc import Sequence

from feature_costs import messages as pb
from feature_costs.client import Client, expect
from feature_costs.row import row
from feature_costs.servers import Site
from protobuf import decode_fields

TTL_SECONDS = 600
# The request of Lock and Campaign, and that of Unlock and Resign.
Acquire = pb.message("name lease value")
Release = pb.message("owner")


def grant(client: Client, count: int, seconds: int = TTL_SECONDS) -> range:
    ids = range(1, count + 1)
    client.call_all("Lease/LeaseGrant", [pb.Grant(ttl=seconds, id=it) for it in ids], depth=64)
    return ids


def grant_with_keys(client: Client, count: int, seconds: int = TTL_SECONDS) -> range:
    ids = grant(client, count, seconds)
    client.put_all([pb.Put(key=pb.key(it), value=pb.value(), lease=it) for it in ids])
    return ids


def renew(site: Site, client: Client, bursts: Sequence[Sequence[int]]) -> None:
    """Measures renewals on one stream. Each burst waits for the responses to the one before."""
    with site.measured():
        send = client.start("Lease/LeaseKeepAlive", [], is_last=False)
        for ids in bursts:
            send(pb.ById(id=it) for it in ids)
            expect({client.next_response()[pb.RENEWAL_TTL][0] for _ in ids}, {TTL_SECONDS}, "TTLs")


@row(500, "leases")
def lease_grant(site: Site, count: int) -> None:
    with site.measured():
        grant(site.client, count)


@row(300, "leases")
def lease_keepalive(site: Site, count: int) -> None:
    """One renewal at a time, as from clients that each have their own timer."""
    renew(site, site.client, pb.chunks(grant(site.client, count), 1))


@row(500, "leases")
def lease_keepalive_burst(site: Site, count: int) -> None:
    """All leases are renewed at once, ten times."""
    renew(site, site.client, [grant(site.client, count)] * 10)


@row(500, "leases")
def lease_revoke(site: Site, count: int) -> None:
    ids = grant_with_keys(site.client, count)
    with site.measured():
        site.client.call_all("Lease/LeaseRevoke", [pb.ById(id=it) for it in ids], depth=64)


@row(200, "leases")
def lease_expiry(site: Site, count: int) -> None:
    watcher = site.connect()
    watcher.watch([pb.Watch(**pb.prefix(), filters=pb.NO_PUT)])
    grant_with_keys(site.client, count, seconds=3)
    with site.measured():
        watcher.await_events(count)


def hand_over(site: Site, waiters: int, acquire: str, release: str, **fields: bytes) -> None:
    """Each waiter releases as soon as it has acquired."""
    contenders, ids = site.connect(10), grant(site.client, waiters)
    with site.measured():
        for lease in ids:
            contenders.start(acquire, [Acquire(name=b"contested", lease=lease, **fields)])
        for _ in ids:
            while (acquired := contenders.next()) is None:
                pass
            site.client.call(release, Release(owner=decode_fields(acquired)[pb.OWNER][0]))


@row(50, "waiters")
def lock_hand_over(site: Site, waiters: int) -> None:
    hand_over(site, waiters, "Lock/Lock", "Lock/Unlock")


@row(50, "waiters")
def election_hand_over(site: Site, waiters: int) -> None:
    hand_over(site, waiters, "Election/Campaign", "Election/Resign", value=b"me")
