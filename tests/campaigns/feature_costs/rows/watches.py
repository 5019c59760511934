"""Watchers that follow changes, catch up, come and go, or wait."""

import time
from contextlib import closing

from feature_costs import messages as pb
from feature_costs.client import Client, expect
from feature_costs.row import KEYS, filled, row
from feature_costs.servers import Site
from protobuf import Message


def catch_up(site: Site, watchers: list[Message], events: int, connections: int = 1) -> None:
    """Measures watchers that start at the first revision."""
    with closing(site.connect(connections)) as client, site.measured():
        client.watch([it | pb.Watch(start_revision=1) for it in watchers], events)


def follow(site: Site, watchers: Client, puts: list[Message], events: int) -> None:
    """Measures puts, and the events that they cause."""
    with site.measured():
        site.client.call_all("KV/Put", puts, depth=8)
        watchers.await_events(events)


@row(KEYS, "keys", filled, shared=True)
def watch_catch_up(site: Site, keys: int) -> None:
    catch_up(site, [pb.Watch(**pb.prefix())], 2 * keys)


@row(KEYS, "keys", filled, shared=True)
def watch_catch_up_100_keys(site: Site, _keys: int) -> None:
    """A hundred watchers of one key each return, and find their two events in a long history."""
    catch_up(site, [pb.Watch(key=pb.key(number)) for number in range(100)], 200)


@row(100, "watchers")
def watch_fan_out(site: Site, watchers: int) -> None:
    """One key changes 50 times. Its watchers share ten connections."""
    client = site.connect(10)
    client.watch([pb.Watch(key=pb.key(0))] * watchers)
    follow(site, client, [pb.Put(key=pb.key(0), value=pb.value()) for _ in range(50)], 50 * watchers)


@row(100, "connections")
def watch_fan_out_connections(site: Site, watchers: int) -> None:
    """One key changes 30 times, and every watcher gets each change before the next."""
    client = site.connect(watchers)
    client.watch([pb.Watch(key=pb.key(0))] * watchers)
    with site.measured():
        for _ in range(30):
            site.client.call("KV/Put", pb.Put(key=pb.key(0), value=pb.value()))
            client.await_events(watchers)


@row(500, "watchers")
def watch_separate_prefixes(site: Site, watchers: int) -> None:
    """Each watcher has its own prefix, in which one key changes."""
    client = site.connect(10)
    client.watch([pb.Watch(**pb.prefix(pb.key(number))) for number in range(watchers)])
    follow(site, client, pb.puts(watchers), watchers)


@row(20, "connections")
def watch_reconnect(site: Site, watchers: int) -> None:
    """All watchers return together, and have missed the same 900 events of 1 KB."""
    site.client.call_all("KV/Put", pb.puts(900, 1000))
    catch_up(site, [pb.Watch(**pb.prefix())] * watchers, 900 * watchers, connections=watchers)


@row(1000, "watchers")
def watch_create_and_cancel(site: Site, watchers: int) -> None:
    ids, client = range(1, watchers + 1), site.client
    creations = [pb.WatchRequest(create=pb.Watch(**pb.prefix(pb.key(it)), watch_id=it)) for it in ids]
    with site.measured():
        send = client.start("Watch/Watch", creations, is_last=False)
        client.await_events(0, creations=watchers)
        send(pb.WatchRequest(cancel=pb.ById(id=it)) for it in ids)
        expect(sum(len(client.next_response()[pb.WATCH_CANCELED]) for _ in ids), watchers, "canceled")


@row(200, "connections")
def idle_watchers(site: Site, watchers: int) -> None:
    """Nothing changes for two seconds."""
    site.connect(watchers).watch([pb.Watch(key=pb.key(number)) for number in range(watchers)])
    with site.measured():
        time.sleep(2)
