"""Ranges over all keys of a filled store."""

from feature_costs import messages as pb
from feature_costs.client import expect
from feature_costs.row import KEYS, filled, row
from feature_costs.servers import Site


def ranges(site: Site, times: int, keys: int, **options: int) -> None:
    """Repeats a range that must return that many keys."""
    with site.measured():
        response = site.client.call_all("KV/Range", [pb.Range(**pb.prefix(), **options)] * times, depth=1)
    expect(len(response[pb.RANGE_KVS]), keys, "keys")
    assert response[pb.RANGE_COUNT], "the range is empty"


@row(KEYS, "keys", filled, shared=True)
def range_count_only(site: Site, _keys: int) -> None:
    ranges(site, 30, 0, count_only=True)


@row(KEYS, "keys", filled, shared=True)
def range_keys_only(site: Site, keys: int) -> None:
    ranges(site, 10, keys, keys_only=True)


@row(KEYS, "keys", filled, shared=True)
def range_newest_10(site: Site, _keys: int) -> None:
    ranges(site, 5, 10, limit=10, sort_order=pb.DESCEND, sort_target=pb.BY_MOD_REVISION)


@row(KEYS, "keys", filled, shared=True)
def range_sorted_by_value(site: Site, keys: int) -> None:
    ranges(site, 3, keys, sort_order=pb.ASCEND, sort_target=pb.BY_VALUE)


@row(KEYS, "keys", filled, shared=True)
def range_filtered(site: Site, _keys: int) -> None:
    """Only the keys of the last transaction pass."""
    ranges(site, 5, 100, min_mod_revision=site.client.revision())


@row(KEYS, "keys", filled, shared=True)
def range_old_revision(site: Site, keys: int) -> None:
    ranges(site, 5, keys, revision=site.old_revision)
