"""Many connections at once, and many short visits from different addresses and users."""

import http.client
import ipaddress
import socket
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from cluster import HOST
from grpc_calls import RANGE, TIMEOUT, Calls
from harness import figure, say
from overload.fairness_site import ADMIN, V2, Node, Redis, Site, http_request, password
from overload.modest_client import FAILURES
from redis_api import respdiff

USERS = [f"user{number}" for number in range(1000)]
FIRST_ADDRESS = ipaddress.IPv4Address("127.1.0.1")
# They fill the node's bounded table of clients and its allocator's caches.
WARM_UP_VISITS = 3000
# What 100,000 visits leave behind if each leaks about 100 bytes.
GROWTH_GOAL_MIB = 10
SETTLE_SECONDS = 10


def attempt(action: Callable[[], object], errors: Counter[str]) -> None:
    try:
        action()
    except FAILURES as error:
        errors[repr(error)] += 1


def report(what: str, errors: Counter[str]) -> None:
    for error, count in errors.most_common(3):
        say(f"{what}: {count} x {error}")
    figure(f"{what}: errors", errors.total(), 0)


def visit(site: Site, number: int) -> None:
    """Logs in from an address of its own, reads a key and leaves."""
    user = USERS[number % len(USERS)]
    is_redis = "redis" in site.ports and number % 2 == 1
    port = site.ports["redis"] if is_redis else next(iter(site.ports.values()))
    source = str(FIRST_ADDRESS + number), 0
    with socket.create_connection((HOST, port), TIMEOUT, source) as connection:
        if is_redis:
            commands = ["AUTH", user, password(user)], ["GET", "probe"]
            connection.sendall(b"".join(map(respdiff.encode, commands)))
            with connection.makefile("rb") as replies:
                if (kinds := [respdiff.read_reply(replies)[0] for _ in commands]) != ["+", "$"]:
                    raise OSError(f"replies of the types {kinds}")
        else:
            connection.sendall(http_request("GET", "/v2/keys/probe", password(user)))
            with http.client.HTTPResponse(connection) as response:
                response.begin()
                body = response.read()
                if response.status != 200:
                    raise OSError(f"{response.status} {body!r}")


def short_visits(node: Node, count: int) -> None:
    site, errors = Site.of(node), Counter[str]()
    for number in range(WARM_UP_VISITS):
        attempt(partial(visit, site, number), errors)
    before = node.memory_mib()
    for number in range(WARM_UP_VISITS, WARM_UP_VISITS + count):
        attempt(partial(visit, site, number), errors)
    deadline = time.monotonic() + SETTLE_SECONDS
    while node.memory_mib() - before > GROWTH_GOAL_MIB and time.monotonic() < deadline:
        time.sleep(0.5)
    what = f"{node.kind}, {count} visits"
    report(what, errors)
    figure(f"{what}: MiB more than before", node.memory_mib() - before, GROWTH_GOAL_MIB)


def many_connections(node: Node, api: str, count: int) -> None:
    """Each connection reads when it opens, and again when all are open."""
    site, errors = Site.of(node), Counter[str]()
    port, reads = site.ports[api], list[Callable[[], object]]()
    if api == "v3":
        site.log_in(ADMIN)

    def connect(stack: ExitStack) -> None:
        if api == "v3":
            calls = stack.enter_context(closing(Calls(port, site.tokens[ADMIN])))
            reads.append(partial(calls.call, RANGE, "probe"))
        elif api == "v2":
            client = stack.enter_context(closing(V2(port, ADMIN)))
            reads.append(partial(client.call, "GET", "probe"))
        else:
            redis = stack.enter_context(closing(Redis(port, ADMIN)))
            reads.append(partial(redis.call, "GET", "probe"))
        reads[-1]()

    what = f"{node.kind}, {count} {api} connections"
    with ExitStack() as stack:
        for _ in range(count):
            attempt(partial(connect, stack), errors)
        for read in reads:
            attempt(read, errors)
        figure(f"{what}: MiB", node.memory_mib())
    report(what, errors)


def run(system: str, parent: Path, connections: int, visits: int) -> None:
    with Node(system, parent, [ADMIN, *USERS]) as node:
        short_visits(node, visits)
        for api in Site.of(node).ports:
            many_connections(node, api, connections)
