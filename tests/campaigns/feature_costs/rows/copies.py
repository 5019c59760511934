"""Copies of a filled store: snapshots, backups, restores and new members."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster import Cluster
from feature_costs import messages as pb
from feature_costs.client import expect
from feature_costs.row import KEYS, filled, row
from feature_costs.servers import Site, try_call
from harness import wait_for
from protobuf import decode_fields


def endpoint(cluster: Cluster) -> str:
    return f"--endpoints={cluster.url(0)}"


def snapshot(site: Site) -> Path:
    return site.directory / "snapshot.db"


def save_snapshot(site: Site) -> None:
    site.client.start("Maintenance/Snapshot", [{}])
    with snapshot(site).open("wb") as file:
        for response in iter(site.client.next, None):
            file.writelines(decode_fields(response)[pb.SNAPSHOT_BLOB])
    assert snapshot(site).stat().st_size, "the snapshot is empty"


def save_with_etcdctl(site: Site) -> None:
    site.run("etcdctl", "snapshot", "save", endpoint(site.cluster), snapshot(site))


def restore_with_etcdutl(site: Site, copy: Cluster) -> None:
    for node in copy.nodes:
        data = f"--data-dir={copy.directory / copy.name(node)}"
        site.run("etcdutl", "snapshot", "restore", snapshot(site), data, *copy.identity(node))
        copy.start(node, data)


def start_awaiting_restore(copy: Cluster) -> None:
    def has_leader() -> bool:
        status = try_call(copy.port(0), "Maintenance/Status", {})
        return bool(status and status[pb.STATUS_LEADER])

    for node in copy.nodes:
        copy.start(node, "--await-restore")
    wait_for("a leader of the new cluster", has_leader, interval=0.05)


@contextmanager
def measured_copy(site: Site, keys: int, members: int = 1) -> Iterator[Cluster]:
    """Measures until the members of a second cluster serve the keys, and then removes them."""
    copy, count = site.members(size=members), pb.Range(**pb.prefix(), count_only=True)
    with site.measured():
        yield copy
        for node in copy.nodes:
            expect(site.await_member(copy, node).call("KV/Range", count)[pb.RANGE_COUNT], [keys], "keys")
    copy.stop(*copy.nodes)
    shutil.rmtree(copy.directory)


@row(KEYS, "keys", filled, shared=True)
def snapshot_save(site: Site, _keys: int) -> None:
    with site.measured():
        save_snapshot(site)


@row(KEYS, "keys", filled, shared=True)
def ctl_backup(site: Site, _keys: int) -> None:
    """`gryadkactl backup`, beside `etcdctl snapshot save`."""
    with site.measured():
        if site.is_ours:
            site.run("gryadkactl", "backup", endpoint(site.cluster), "keys.backup")
        else:
            save_with_etcdctl(site)


@row(KEYS, "keys", filled, shared=True)
def ctl_history(site: Site, _keys: int) -> None:
    """`gryadkactl history`, beside `etcdctl watch --rev 1`."""
    site.client.call("KV/Put", pb.Put(key=pb.key(0), value=b"the last change"))
    keys = (endpoint(site.cluster), "--prefix", pb.PREFIX.decode())
    with site.measured():
        if site.is_ours:
            site.run("gryadkactl", "history", *keys)
        else:
            site.run("etcdctl", "watch", *keys, "--rev=1", until=b"the last change\n")


@row(KEYS, "keys", filled, shared=True)
def snapshot_restore(site: Site, keys: int) -> None:
    """`etcdutl snapshot restore`, and the first start on its directory."""
    save_snapshot(site)
    with measured_copy(site, keys) as copy:
        restore_with_etcdutl(site, copy)


@row(KEYS, "keys", filled, shared=True)
def ctl_restore(site: Site, keys: int) -> None:
    """`gryadkactl restore` of a snapshot into three new members, beside `etcdutl` for each."""
    save_snapshot(site)
    with measured_copy(site, keys, members=3) as copy:
        if site.is_ours:
            start_awaiting_restore(copy)
            site.run("gryadkactl", "restore", endpoint(copy), snapshot(site))
        else:
            restore_with_etcdutl(site, copy)


@row(KEYS, "keys", filled, shared=True)
def ctl_import(site: Site, keys: int) -> None:
    """`gryadkactl import-etcd` into a new member, beside saving and restoring a snapshot."""
    with measured_copy(site, keys) as copy:
        if site.is_ours:
            start_awaiting_restore(copy)
            site.run("gryadkactl", "import-etcd", "--into", copy.address(0), site.cluster.address(0))
        else:
            save_with_etcdctl(site)
            restore_with_etcdutl(site, copy)


@row(KEYS, "keys", filled)
def new_member(site: Site, _keys: int) -> None:
    """Both members, until a learner has all keys."""
    cluster, last = site.cluster, site.client.revision()

    def has_caught_up() -> bool:
        response = try_call(cluster.port(1), "KV/Range", pb.ABSENT | pb.Range(serializable=True))
        return bool(response and pb.revision(response) >= last)

    with site.measured():
        site.client.call("Cluster/MemberAdd", pb.MemberAdd(peer_urls=cluster.url(1, "peer"), is_learner=True))
        cluster.start(1, "--initial-cluster-state=existing")
        wait_for("the learner to catch up", has_caught_up, interval=0.05)
