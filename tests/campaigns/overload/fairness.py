"""Runs the modest client beside each abuser, and prints the figures and the manual's table."""

import argparse
import multiprocessing
import shutil
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp

from cluster import HOST
from harness import figure, say, workspace
from overload import crowds
from overload.abuse_loops import Abuse
from overload.abusers import ABUSERS, FEW_FILES
from overload.fairness_site import (
    ABUSER,
    APIS,
    LARGE_VALUE,
    LISTED,
    MODEST,
    OURS,
    running,
)
from overload.modest_client import ModestClient

TITLES = {"raft": "Raft", "caspaxos": "CASPaxos", "etcd": "etcd", "redis": "Redis"}
OTHER_ADDRESS = "127.0.0.2"
# The smallest budget.
SMALL_BUDGET_MIB = 64
# A node with this little memory throttles large requests before its default budget is used up.
CONTAINER_MIB = 512
# How long an abuser may take to reach its full load.
RAMP_SECONDS = 10
LOGIN_GOAL_MS = 500
SHOWN = ["user", "connections", "requestsPerSecond", "bytesPerSecond", "watchers", "rejections"]


@dataclass
class Variant:
    """The abuser's address and user, and the node's memory budget and memory limit."""

    address: str
    user: str
    budget_mib: int | None = None
    limit_mib: int | None = None


VARIANTS = {
    "apart": Variant(OTHER_ADDRESS, ABUSER),
    "shared": Variant(HOST, MODEST, SMALL_BUDGET_MIB),
    "container": Variant(HOST, MODEST, limit_mib=CONTAINER_MIB),
    "same-address": Variant(HOST, ABUSER),
    "same-user": Variant(HOST, MODEST),
    "small-memory": Variant(OTHER_ADDRESS, ABUSER, SMALL_BUDGET_MIB),
}
DEFAULT_VARIANTS = ["apart", "shared", "container"]


@dataclass
class Result:
    errors: int
    has_kept_lock: bool | None
    slowest_ms: float
    # Whether `gryadkactl clients` puts the abuser first; None where that cannot be told.
    is_ranked_first: bool | None
    slowest_login_ms: float = 0

    def cell(self) -> str:
        errors = {0: "no errors", 1: "**1 error**"}.get(self.errors, f"**{self.errors} errors**")
        lock = {True: "", False: ", **lock lost**", None: ", lock unreadable"}[self.has_kept_lock]
        return f"{errors}{lock}, {self.slowest_ms:,.0f} ms"


@contextmanager
def abusing(run: Callable[[Abuse], None], abuse: Abuse) -> Iterator[Callable[[], None]]:
    """Forks before the modest client has sockets and threads. Yields what starts the abuse."""
    go = multiprocessing.Event()

    def wait_and_run() -> None:
        go.wait()
        run(abuse)

    process = multiprocessing.get_context("fork").Process(target=wait_and_run)
    process.start()
    try:
        yield go.set
        assert process.is_alive() and abuse.attempts.value, "the abuser has failed"
    finally:
        process.kill()
        process.join()


def run_case(
    system: str, api: str, name: str, variant_name: str, parent: Path, seconds: float
) -> Result:
    abuser, variant, began = ABUSERS[name], VARIANTS[variant_name], time.monotonic()
    wrapper = ["prlimit", f"--nofile={FEW_FILES}"] if api in abuser.few_files else []
    if variant.limit_mib:
        wrapper += ["env", f"GRYADKA_MEMORY_LIMIT_BYTES={variant.limit_mib << 20}"]
    with running(system, parent, variant.budget_mib, wrapper, abuser.quota_bytes) as site:
        site.load(LISTED | {f"large/{number}": LARGE_VALUE for number in range(abuser.large_keys)})
        token = site.tokens.get(variant.user, "")
        abuse = Abuse(site.ports[api], variant.address, variant.user, token)
        node = site.node if system in OURS else None
        with abusing(abuser.apis[api], abuse) as start, ModestClient(site) as modest:
            start()
            is_at_peak = abuse.at_peak.wait(RAMP_SECONDS)
            time.sleep(seconds)
            clients = node.clients() if node else []
        log = node.log(0).read_text().splitlines() if node else []

    slowest, step = max(modest.steps)
    say(
        f"{system}, {name}, {variant_name}: {abuse.attempts.value} attempts by the abuser"
        f"{'' if is_at_peak else ' (below its full load)'}, {len(modest.steps)} modest steps, "
        f"the slowest is {step}; {time.monotonic() - began:.1f} s"
    )
    for client in clients[:2]:
        say(f"  client: {', '.join(f'{column} {client[column]}' for column in SHOWN)}")
    for error, count in Counter(modest.errors).most_common(5):
        say(f"  {count} x {error}")
    for line in log[-8:] if modest.errors else []:
        say(f"  log: {line[:250]}")

    is_first = None
    if node and variant.user != MODEST:
        # An abuser that never logs in has no user.
        names = [(variant.user, variant.address), (None, variant.address)]
        is_first = bool(clients) and (clients[0]["user"], clients[0]["address"]) in names
    login = max(seconds for seconds, step in modest.steps if step.endswith("login"))
    return Result(len(modest.errors), modest.has_kept_lock, slowest * 1000, is_first, login * 1000)


def print_figures(system: str, name: str, results: list[Result]) -> None:
    """Sums up the variants."""
    what, goal = f"{system}, {name}", 0 if system in OURS else None
    figure(f"{what}: errors of the modest client", sum(it.errors for it in results), goal)
    figure(f"{what}: locks lost", sum(it.has_kept_lock is False for it in results), goal)
    figure(f"{what}: slowest request, ms", round(max(it.slowest_ms for it in results)))
    login_ms = round(max(it.slowest_login_ms for it in results))
    figure(f"{what}: slowest login, ms", login_ms, LOGIN_GOAL_MS if system in OURS else None)
    if ranks := [it.is_ranked_first for it in results if it.is_ranked_first is not None]:
        figure(f"{what}: abuser not shown first", ranks.count(False), 0)


def print_table(columns: dict[str, dict[str, Result]]) -> None:
    say(f"\n| Abuser | {' | '.join(columns)} |\n{'|---' * (len(columns) + 1)}|")
    for name in ABUSERS:
        if any(name in column for column in columns.values()):
            cells = (column[name].cell() if name in column else "-" for column in columns.values())
            say(f"| {name} | {' | '.join(cells)} |")


def run_cases(options: argparse.Namespace, parent: Path) -> bool:
    """Returns whether the modest client was unharmed on our systems."""
    columns: dict[str, dict[str, Result]] = {}
    is_unharmed = True
    for system in options.systems:
        for name in options.abusers:
            api = next((it for it in APIS[system] if it in ABUSERS[name].apis), None)
            variants = options.variants if system in OURS else ["apart"]
            if ABUSERS[name].quota_bytes:
                variants = [it for it in variants if VARIANTS[it].user != MODEST]
            if api is None or not variants:
                continue
            results = []
            for variant in variants:
                directory = Path(mkdtemp(prefix=f"{system}-{name}-{variant}-", dir=parent))
                result = run_case(system, api, name, variant, directory, options.seconds)
                title = TITLES[system] + ("" if variant == "apart" else f", {variant}")
                columns.setdefault(title, {})[name] = result
                results.append(result)
                if system in OURS and (result.errors or not result.has_kept_lock):
                    is_unharmed = False
                else:
                    shutil.rmtree(directory)
            print_figures(system, name, results)
    print_table(columns)
    return is_unharmed


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--systems", nargs="+", choices=list(APIS), default=list(APIS))
    parser.add_argument("--abusers", nargs="+", choices=list(ABUSERS), default=list(ABUSERS))
    parser.add_argument("--variants", nargs="+", choices=VARIANTS, default=DEFAULT_VARIANTS)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--crowds", action="store_true")
    parser.add_argument("--connections", type=int, default=10_000)
    parser.add_argument("--visits", type=int, default=100_000)
    options = parser.parse_args()
    with workspace() as parent:
        if options.crowds:
            for system in filter(OURS.__contains__, options.systems):
                crowds.run(system, parent, options.connections, options.visits)
        elif not run_cases(options, parent):
            sys.exit("an abuser has harmed the modest client")


if __name__ == "__main__":
    main()
