"""Puts, ranges, watches and renewals on three members. The cost is that of all three."""

from feature_costs import messages as pb
from feature_costs.client import Client, expect
from feature_costs.row import KEYS, row, three_members
from feature_costs.rows.leases import grant, renew
from feature_costs.rows.watches import follow
from feature_costs.servers import Site
from protobuf import encode_message


def at_all(site: Site) -> Client:
    return site.connect(3, *site.cluster.nodes)


def at_follower(site: Site) -> Client:
    return site.connect(1, (site.cluster.leader() + 1) % site.cluster.size)


@row(1000, "puts", three_members)
def members_put(site: Site, count: int) -> None:
    """Through all members."""
    client, requests = at_all(site), [encode_message(it) for it in pb.puts(count)]
    with site.measured():
        client.call_all("KV/Put", requests)


@row(20, "puts", three_members)
def members_put_100_kb(site: Site, count: int) -> None:
    """Through all members."""
    client, requests = at_all(site), [encode_message(it) for it in pb.puts(count, 100_000)]
    with site.measured():
        client.call_all("KV/Put", requests, depth=4)


@row(1000, "gets", three_members)
def members_get(site: Site, count: int) -> None:
    """Linearizable reads of one key each, through all members."""
    site.client.put_all(pb.puts(1000))
    client, requests = at_all(site), [pb.Range(key=pb.key(it % 1000)) for it in range(count)]
    with site.measured():
        response = client.call_all("KV/Range", requests)
    expect(len(response[pb.RANGE_KVS]), 1, "keys")


@row(KEYS, "keys", three_members)
def members_range(site: Site, keys: int) -> None:
    """Five linearizable ranges over all keys, through a follower."""
    site.client.put_all(pb.puts(keys))
    client = at_follower(site)
    with site.measured():
        response = client.call_all("KV/Range", [pb.Range(**pb.prefix())] * 5, depth=1)
    expect(len(response[pb.RANGE_KVS]), keys, "keys")


@row(200, "puts", three_members)
def members_watch(site: Site, count: int) -> None:
    """The leader takes the puts, and each member has three watchers of all keys."""
    site.client, watchers = site.connect(1, site.cluster.leader()), at_all(site)
    watchers.watch([pb.Watch(**pb.prefix())] * len(watchers.connections))
    follow(site, watchers, pb.puts(count), count * len(watchers.connections))


@row(100, "leases", three_members)
def members_lease_keepalive(site: Site, count: int) -> None:
    """One renewal at a time, through a follower."""
    renew(site, at_follower(site), pb.chunks(grant(site.client, count), 1))


@row(200, "leases", three_members)
def members_lease_keepalive_burst(site: Site, count: int) -> None:
    """All leases are renewed at once through a follower, five times."""
    renew(site, at_follower(site), [grant(site.client, count)] * 5)
