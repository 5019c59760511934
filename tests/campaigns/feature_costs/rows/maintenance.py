"""Work on a whole store: hashing, restarting, compacting and deleting, and doing nothing."""

import signal
import time

from feature_costs import messages as pb
from feature_costs.client import expect
from feature_costs.row import KEYS, filled, row, three_members
from feature_costs.servers import Site


def compact(site: Site) -> None:
    site.client.call("KV/Compact", pb.Compaction(revision=site.client.revision(), physical=True))


@row(KEYS, "keys", filled, shared=True)
def hashkv(site: Site, _keys: int) -> None:
    with site.measured():
        site.client.call_all("Maintenance/HashKV", [{}] * 5, depth=1)


@row(KEYS, "keys", filled)
def restart(site: Site, _keys: int) -> None:
    site.client.close()
    site.cluster.stop(0, how=signal.SIGTERM)
    with site.measured():
        site.serve(site.cluster)


@row(KEYS, "keys", filled)
def compaction(site: Site, _keys: int) -> None:
    with site.measured():
        compact(site)


@row(KEYS, "keys", filled)
def defragment(site: Site, _keys: int) -> None:
    compact(site)
    with site.measured():
        site.client.call("Maintenance/Defragment", {})


@row(KEYS, "keys", filled)
def delete_prefix(site: Site, keys: int) -> None:
    with site.measured():
        response = site.client.call("KV/DeleteRange", pb.Delete(**pb.prefix()))
    expect(response[pb.DELETE_COUNT], [keys], "deleted")


@row(500, "keys", filled)
def ctl_revert(site: Site, _keys: int) -> None:
    """etcd has no such command, so `gryadkactl` runs on both."""
    keys = (f"--endpoints={site.cluster.url(0)}", "--prefix", pb.PREFIX.decode())
    with site.measured():
        site.run("gryadkactl", "revert", *keys, f"--to={site.old_revision}", "--yes")


@row(1000, "keys", three_members)
def idle_cluster(site: Site, keys: int) -> None:
    """Three members, for three seconds."""
    site.client.put_all(pb.puts(keys))
    with site.measured():
        time.sleep(3)
