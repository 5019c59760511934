"""Unmodified Patroni with two PostgreSQL servers on each store. The stores run concurrently."""

import argparse
import json
import shutil
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import psutil
import psycopg2
from applications.patroni_key import APIS
from cluster import HOST, KINDS, NODES, Cluster
from harness import figure, say, wait_for, workspace

# Patroni's smallest TTL; it requires loop_wait + 2 * retry_timeout <= ttl.
TIMING = {"ttl": 20, "loop_wait": 2, "retry_timeout": 9}
# Long enough for a leader key that is no longer renewed to expire.
FAULT_SECONDS = TIMING["ttl"] + 2
WRITE = "insert into beats default values returning id"


class Server:
    """One Patroni process and its PostgreSQL server."""

    def __init__(self, store: Cluster, api: str, number: int) -> None:
        self.api = api
        self.store = store
        self.name = f"pg{number}"
        self.port = store.base_port + 20 + number
        self.directory = store.directory / self.name
        self.directory.mkdir()
        shutil.chown(self.directory, "postgres")
        (self.directory / "patroni.yml").write_text(json.dumps(self._configuration()))
        self.start()

    def start(self) -> None:
        with (self.directory / "patroni.log").open("a") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "patroni", "patroni.yml"],
                cwd=self.directory,
                env={"HOME": str(self.directory), "PATH": "/usr/bin:/bin"},
                user="postgres",
                group="postgres",
                stdout=log,
                stderr=log,
            )

    def crash(self) -> None:
        """Kills Patroni and PostgreSQL, so that nothing releases the leader key."""
        self.process.kill()
        self.process.wait()
        pid = (self.directory / "data/postmaster.pid").read_text().split()[0]
        postmaster = psutil.Process(int(pid))
        postmaster.suspend()
        processes = [postmaster, *postmaster.children()]
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        psutil.wait_procs(processes)

    def query(self, sql: str) -> Any:
        """The first value of the result, or None if the statement failed."""
        address = f"host={HOST} port={self.port} user=postgres connect_timeout=10"
        with suppress(psycopg2.Error), closing(psycopg2.connect(address)) as connection:
            connection.autocommit = True
            cursor = connection.cursor()
            cursor.execute(sql)
            return (cursor.fetchone() or [None])[0]
        return None

    def uses(self, node: int) -> bool:
        connections = psutil.Process(self.process.pid).net_connections()
        return any(each.raddr == (HOST, self.store.ports[node]) for each in connections)

    def _configuration(self) -> dict[str, object]:
        address, api = f"{HOST}:{self.port}", f"{HOST}:{self.port + 10}"
        return {
            "scope": "campaign",
            "name": self.name,
            APIS[self.api].section: {"hosts": [f"{HOST}:{port}" for port in self.store.ports]},
            "restapi": {"listen": api, "connect_address": api},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": TIMING, "initdb": ["no-sync"]},
            "postgresql": {
                "listen": address,
                "connect_address": address,
                "data_dir": str(self.directory / "data"),
                "bin_dir": str(max(Path("/usr/lib/postgresql").glob("*/bin"))),
                "use_pg_rewind": True,
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "authentication": {
                    "superuser": {"username": "postgres"},
                    "replication": {"username": "replicator"},
                },
                "pg_hba": [f"host {name} all {HOST}/32 trust" for name in ("all", "replication")],
                "parameters": {
                    "unix_socket_directories": "",
                    "dynamic_shared_memory_type": "mmap",
                    # Keeps PostgreSQL's disk latency out of the comparison.
                    "fsync": "off",
                },
            },
        }


class Database:
    """A primary and a standby."""

    def __init__(self, store: Cluster, api: str) -> None:
        self.leader_key = APIS[api](store)
        self.store = store
        self.primary = Server(store, api, 1)
        create = "create table if not exists beats (id serial); select true"
        wait_for(f"a primary on {store.kind}", lambda: self.primary.query(create), 0.5)
        self.standby = Server(store, api, 2)
        self.settle()

    def settle(self) -> None:
        """Waits until one server accepts a write and the other has replicated it."""

        def found_primary() -> bool:
            if self.standby.query(WRITE):
                self.primary, self.standby = self.standby, self.primary
            return bool(self.primary.query(WRITE))

        wait_for(f"a primary on {self.store.kind}", found_primary, 0.5)
        row = self.primary.query(WRITE)
        replicated = f"select pg_is_in_recovery() from beats where id = {row}"
        wait_for(f"a standby on {self.store.kind}", lambda: self.standby.query(replicated), 0.5)

    def tenure(self) -> tuple[object, object]:
        """Changes if the leader key is lost or the primary is demoted, however briefly."""
        started = self.primary.query("select pg_postmaster_start_time()")
        return self.leader_key.created(), started

    def sees_renewal(self) -> bool:
        """False if the leader key is missing, or expires before its next renewal."""
        with suppress(AssertionError):
            self.leader_key.wait_for_renewal()
            return True
        return False

    def survives(self, fault: str, node: int) -> bool:
        before, failed = self.tenure(), 0
        in_use = " (used by the primary)" if self.primary.uses(node) else ""
        end = time.monotonic() + FAULT_SECONDS
        with self.store.killed(node) if fault == "kill" else self.store.partitioned(node):
            while time.monotonic() < end:
                failed += not self.primary.query(WRITE)
                time.sleep(0.5)
        # A primary that is stuck on the failed node can still lose its key after the fault.
        wait_for(f"a renewed leader key on {self.store.kind}", self.sees_renewal, 0.5)
        self.settle()
        kept = self.tenure() == before
        outcome = f"primary {'kept' if kept else 'LOST'}, {failed} failed writes"
        say(f"{self.store.kind}: {fault} n{node + 1}{in_use}: {outcome}")
        return kept and not failed

    def count_outages(self, fault: str) -> int:
        """Faults each store node once, preferring the one that the primary is using."""
        remaining, outages = list(NODES), 0
        while remaining:
            node = max(remaining, key=self.primary.uses)
            remaining.remove(node)
            outages += not self.survives(fault, node)
        return outages

    def failover_seconds(self) -> float:
        """From a crash just after a renewal (the worst case) to the standby's first write."""
        self.leader_key.wait_for_renewal()
        began = time.monotonic()
        self.primary.crash()
        while time.monotonic() - began < TIMING["ttl"] - 2:
            assert not self.standby.query(WRITE), "promoted before the leader key's TTL"
            time.sleep(1)
        wait_for(f"promotion on {self.store.kind}", lambda: self.standby.query(WRITE), 0.02)
        seconds = time.monotonic() - began
        say(f"{self.store.kind}: failover in {seconds:.2f} s")
        assert self.leader_key.holder() == self.standby.name
        self.primary.start()
        self.settle()
        return seconds


def run(store: Cluster, api: str, faults: list[str], failovers: int) -> tuple[int, float]:
    """Returns the number of outages and the median failover time."""
    with store:
        database, total = Database(store, api), 0
        for fault in faults:
            outages = database.count_outages(fault)
            what = f"{store.kind} {api}: Patroni outages, {fault} of each store node"
            figure(what, outages, None if store.kind == "etcd" else 0)
            total += outages
        seconds = statistics.median(database.failover_seconds() for _ in range(failovers))
        database.standby.crash()
        database.primary.crash()
        return total, seconds


def compare(api: str, options: argparse.Namespace) -> None:
    with workspace() as directory, ThreadPoolExecutor() as pool:
        runs = {
            kind: pool.submit(run, Cluster(kind, directory), api, options.faults, options.failovers)
            for kind in KINDS
            if kind in options.stores and (kind, api) != ("caspaxos", "v3")
        }
        goal, our_outages = None, 0
        for kind, running in runs.items():
            outages, seconds = running.result()
            figure(f"{kind} {api}: median failover at TTL {TIMING['ttl']}, s", seconds, goal)
            if kind == "etcd":
                goal = seconds
            else:
                our_outages += outages
        assert not our_outages, "the failure of one store node interrupted PostgreSQL"


def main() -> None:
    parser = argparse.ArgumentParser()
    faults = ["kill", "partition"]
    parser.add_argument("--stores", nargs="+", choices=KINDS, default=KINDS)
    parser.add_argument("--faults", nargs="*", choices=faults, default=faults)
    parser.add_argument("--failovers", type=int, default=3)
    parser.add_argument("--apis", nargs="+", choices=APIS, default=list(APIS))
    options = parser.parse_args()
    for api in options.apis:
        compare(api, options)


if __name__ == "__main__":
    main()
