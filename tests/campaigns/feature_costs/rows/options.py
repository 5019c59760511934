"""The options of calls: pages, previous values, nested transactions and kinds of watchers."""

from feature_costs import messages as pb
from feature_costs.client import expect
from feature_costs.row import KEYS, filled, row
from feature_costs.rows.watches import catch_up, follow
from feature_costs.servers import Site
from protobuf import Message, decode_fields, encode_message

# The size of Kubernetes' pages.
PAGE_KEYS = 500


@row(KEYS, "keys", filled, shared=True)
def range_paged(site: Site, keys: int) -> None:
    """Lists all keys three times, in pages of 500 at one revision."""
    first = pb.Range(**pb.prefix(), limit=PAGE_KEYS, revision=site.client.revision())
    with site.measured():
        for _ in range(3):
            page = site.client.call("KV/Range", first)
            listed = len(page[pb.RANGE_KVS])
            while page[pb.RANGE_MORE]:
                last = decode_fields(page[pb.RANGE_KVS][-1])[pb.KV_KEY][0]
                page = site.client.call("KV/Range", first | pb.Range(key=last + b"\0"))
                listed += len(page[pb.RANGE_KVS])
            expect(listed, keys, "keys")


@row(500, "puts", filled)
def put_prev_kv(site: Site, count: int) -> None:
    requests = [encode_message(it) for it in pb.puts(count, prev_kv=True)]
    with site.measured():
        response = site.client.call_all("KV/Put", requests)
    expect(len(response[pb.PUT_PREV_KV]), 1, "previous values")


@row(500, "deletes", filled)
def delete_prev_kv(site: Site, count: int) -> None:
    requests = [pb.Delete(key=pb.key(number), prev_kv=True) for number in range(count)]
    with site.measured():
        response = site.client.call_all("KV/DeleteRange", requests)
    expect(len(response[pb.DELETE_PREV_KVS]), 1, "previous values")


@row(KEYS, "keys", filled)
def delete_prefix_prev_kv(site: Site, keys: int) -> None:
    with site.measured():
        response = site.client.call("KV/DeleteRange", pb.Delete(**pb.prefix(), prev_kv=True))
    expect(len(response[pb.DELETE_PREV_KVS]), keys, "previous values")


@row(100, "transactions")
def txn_nested(site: Site, count: int) -> None:
    """Each has four transactions of four transactions, which compare, get and put one key each."""

    def update(put: Message) -> Message:
        get = pb.Range(key=put[pb.KV_KEY])
        success = [pb.Operation(range=get), pb.Operation(put=put)]
        return pb.Txn(compare=pb.exists(put[pb.KV_KEY]), success=success)

    def nest(inner: list[Message]) -> list[Message]:
        return [pb.Txn(success=[pb.Operation(txn=it) for it in four]) for four in pb.chunks(inner, 4)]

    site.client.put_all(pb.puts(16 * count))
    requests = [encode_message(it) for it in nest(nest([update(it) for it in pb.puts(16 * count)]))]
    with site.measured():
        response = site.client.call_all("KV/Txn", requests, depth=4)
    expect(len(response[pb.TXN_RESPONSES]), 4, "responses")


@row(100, "watchers")
def watch_filters(site: Site, watchers: int) -> None:
    """All watchers of a prefix ignore 500 puts, and then get one deletion."""
    client = site.connect(10)
    client.watch([pb.Watch(**pb.prefix(), filters=pb.NO_PUT)] * watchers)
    requests = pb.puts(500)
    with site.measured():
        site.client.call_all("KV/Put", requests, depth=8)
        site.client.call("KV/DeleteRange", pb.Delete(key=pb.key(0)))
        client.await_events(watchers)


@row(300, "puts", filled)
def watch_prev_kv(site: Site, count: int) -> None:
    """Ten watchers get each change with the previous value."""
    client = site.connect(10)
    client.watch([pb.Watch(**pb.prefix(), prev_kv=True)] * 10)
    follow(site, client, pb.puts(count), 10 * count)


@row(300, "watchers")
def watch_overlapping_ranges(site: Site, watchers: int) -> None:
    """Each watcher has its own range of ten keys. Every key changes once."""
    keys, client = sorted(map(pb.key, range(watchers + 10))), site.connect(10)
    client.watch([pb.Watch(key=first, range_end=end) for first, end in zip(keys, keys[10:], strict=False)])
    follow(site, client, pb.puts(len(keys)), 10 * watchers)


@row(KEYS, "keys", filled, shared=True)
def watch_catch_up_prev_kv(site: Site, keys: int) -> None:
    catch_up(site, [pb.Watch(**pb.prefix(), prev_kv=True)], 2 * keys)


@row(KEYS, "keys", filled, shared=True)
def watch_catch_up_100_ranges(site: Site, keys: int) -> None:
    """A hundred watchers return, and each has missed its own hundredth of the history."""
    catch_up(site, [pb.Watch(**pb.prefix(pb.directory(it))) for it in range(pb.DIRECTORIES)], 2 * keys)


@row(KEYS, "keys", filled)
def watch_catch_up_filtered(site: Site, _keys: int) -> None:
    """A watcher that ignores puts finds the one deletion at the end of the history."""
    site.client.call("KV/DeleteRange", pb.Delete(key=pb.key(0)))
    catch_up(site, [pb.Watch(**pb.prefix(), filters=pb.NO_PUT)], 1)


@row(50, "events")
def watch_catch_up_100_kb(site: Site, events: int) -> None:
    """Three watchers have missed the same large values."""
    site.client.call_all("KV/Put", pb.puts(events, 100_000), depth=4)
    catch_up(site, [pb.Watch(**pb.prefix())] * 3, 3 * events, connections=3)
