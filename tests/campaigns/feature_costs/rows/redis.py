"""Redis commands on one CASPaxos node, beside one Redis server that syncs every write."""

import json
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress

from cluster import HOST, Cluster
from feature_costs.client import expect
from feature_costs.messages import chunks
from feature_costs.row import row
from feature_costs.servers import Site
from redis_api.respdiff import Command, Connection, Reply, encode, read_reply

OK = ("+", b"OK")
UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
RENEW_SESSION = """local session = cjson.decode(redis.call('get', KEYS[1]))
session.renewals = session.renewals + 1
redis.call('set', KEYS[1], cjson.encode(session))
return #session.holders"""


class RedisServer(Cluster):
    """Takes the place of a cluster of one node."""

    def deploy(self, name: str = "") -> None:
        """It needs no files."""

    def serves(self, node: int) -> bool:
        with suppress(OSError), closing(Connection(self.address(node, "redis"))) as connection:
            return connection("SET", "probe", node) == OK
        return False

    def _command(self, node: int) -> list[str]:
        flags = f"--bind {HOST} --port {self.port(node, 'redis')} --appendonly yes --appendfsync always"
        return ["redis-server", *flags.split(), "--save", ""]


def one_node(site: Site, _size: int, **settings: object) -> None:
    ours = Cluster("caspaxos", site.directory, size=1, serves_redis=True, settings=settings)
    site.cluster = site.add(ours if site.is_ours else RedisServer("redis", site.directory, size=1))
    site.cluster.start_all()


def ordered_by_key(site: Site, size: int) -> None:
    one_node(site, size, redis_order="key")


def connect(site: Site) -> Connection:
    connection = Connection(site.cluster.address(0, "redis"))
    connection.open()
    return connection


def send(site: Site, commands: Sequence[Command], connections: int = 20, depth: int = 1) -> set[Reply]:
    """Sends the commands in rounds, with `depth` on each connection. Returns the distinct replies."""
    replies: set[Reply] = set()
    with ExitStack() as stack:
        links = [stack.enter_context(closing(connect(site))) for _ in range(connections)]
        for batches in chunks(chunks(commands, depth), connections):
            for link, batch in zip(links, batches, strict=False):
                assert link.socket
                link.socket.sendall(b"".join(map(encode, batch)))
            for link, batch in zip(links, batches, strict=False):
                replies.update(read_reply(link.stream) for _ in batch)
    return replies


def take_locks(site: Site, count: int, name: str, **options: int) -> None:
    commands = [("SET", f"{name}:{it}", "owner", "NX", "PX", 600_000) for it in range(count)]
    expect(send(site, commands, **options), {OK}, "replies")


def pipeline(site: Site, count: int) -> None:
    with site.measured():
        take_locks(site, count, "set", connections=1, depth=100)


@row(2000, "commands", one_node, shared=True)
def redis_set_nx(site: Site, count: int) -> None:
    with site.measured():
        take_locks(site, count, "set")


@row(2000, "commands", one_node, shared=True)
def redis_get(site: Site, count: int) -> None:
    take_locks(site, 100, "get")
    with site.measured():
        expect(send(site, [("GET", f"get:{it % 100}") for it in range(count)]), {("$", b"owner")}, "replies")


@row(2000, "commands", one_node, shared=True)
def redis_eval_unlock(site: Site, count: int) -> None:
    take_locks(site, count, "eval")
    commands = [("EVAL", UNLOCK, 1, f"eval:{it}", "owner") for it in range(count)]
    with site.measured():
        expect(send(site, commands), {(":", 1)}, "replies")


@row(300, "commands", one_node)
def redis_eval_json(site: Site, count: int) -> None:
    """A script decodes, changes and encodes a document of about 60 values."""
    holders = [{"name": f"worker-{it}", "since": 1_700_000_000 + it} for it in range(20)]
    session = json.dumps({"renewals": 0, "holders": holders})
    expect(send(site, [("SET", f"session:{it}", session) for it in range(100)]), {OK}, "replies")
    commands = [("EVAL", RENEW_SESSION, 1, f"session:{it % 100}") for it in range(count)]
    with site.measured():
        expect(send(site, commands), {(":", len(holders))}, "replies")


@row(2000, "keys", one_node)
def redis_scan(site: Site, keys: int) -> None:
    """Five scans with MATCH and COUNT 100. Half of the keys match."""
    take_locks(site, keys // 2, "wanted")
    take_locks(site, keys // 2, "other")
    with closing(connect(site)) as connection, site.measured():
        for _ in range(5):
            cursor, found = None, set()
            while cursor != b"0":
                _, ((_, cursor), (_, page)) = connection("SCAN", cursor or 0, "MATCH", "wanted:*", "COUNT", 100)
                found.update(page)
            expect(len(found), keys // 2, "keys")


@row(500, "commands", one_node)
def redis_pipeline(site: Site, count: int) -> None:
    """SET NX on one connection, 100 at a time, with the default `redis_order`."""
    pipeline(site, count)


@row(3000, "commands", ordered_by_key)
def redis_pipeline_by_key(site: Site, count: int) -> None:
    """The same with `"redis_order": "key"`."""
    pipeline(site, count)
