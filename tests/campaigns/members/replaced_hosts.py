"""Replaces the hosts of a cluster in turn, each as soon as the previous one passes /readyz."""

import random
import shutil
import subprocess
import threading
import time
from pathlib import Path
from typing import Any

from cluster import Cluster, our_program
from harness import figure, wait_for

# A cluster that takes no write for this long has stopped. An election is far shorter.
STOPPED_SECONDS = 5
# Three places have one host after another. Host N has the address 127.0.1.N.
FIRST_HOSTS = {place: f"127.0.1.{place + 1}" for place in range(3)}


class Raft(Cluster):
    def __init__(self, parent: Path) -> None:
        ours = our_program("gryadka-etcd")
        super().__init__("raft", parent, program=ours, hosts=dict(FIRST_HOSTS), request_seconds=3)

    def replace(self, place: int, host: int) -> None:
        def change(action: str, **request: Any) -> Any:
            path = f"cluster/member/{action}"
            return wait_for(path, lambda: self.call((place - 1) % 3, path, **request))

        members = change("list")["members"]
        old = next(it for it in members if it["peerURLs"] == [self.url(place, "peer")])
        change("remove", ID=old["ID"])
        self.hosts[place] = f"127.0.1.{host}"
        self.names[place] = f"n{host}"
        change("add", peerURLs=[self.url(place, "peer")])
        self.start(place, "--initial-cluster-state=existing")


class Caspaxos(Cluster):
    def __init__(self, parent: Path) -> None:
        super().__init__("caspaxos", parent, hosts=dict(FIRST_HOSTS), request_seconds=3)
        self.settings = {"insecure": True}
        self.publish_names()
        subprocess.run(["mount", "--bind", parent / "hosts", "/etc/hosts"], check=True)

    def publish_names(self) -> None:
        lines = (f"{host} pod{place}\n" for place, host in self.hosts.items())
        (self.parent / "hosts").write_text("".join(lines))

    def replace(self, place: int, host: int) -> None:
        """Half of the new hosts get the volume of the old one."""
        if random.random() < 0.5:
            shutil.rmtree(self.directory / self.name(place))
        self.hosts[place] = f"127.0.1.{host}"
        self.deploy(self.name(place))
        self.start(place)
        threading.Timer(random.uniform(0, 2), self.publish_names).start()

    def _node_entry(self, node: int) -> dict[str, object]:
        return {**super()._node_entry(node), "host": f"pod{node}"}


CLUSTERS = {"raft-hosts": Raft, "caspaxos-hosts": Caspaxos}


def run(part: str, parent: Path, rounds: int) -> None:
    cluster = CLUSTERS[part](parent)
    longest = 0.0

    def wait_until_ready(place: int) -> None:
        wait_for("/readyz", lambda: cluster.send(place, "GET", "/readyz")[0] == 200, 0.005)

    def wait_for_write(place: int) -> None:
        wait_for("a write", lambda: cluster.writes(place, "v"), 0.01)

    with cluster:
        for place in cluster.nodes:
            wait_until_ready(place)
        for turn in range(rounds):
            place, began = turn % 3, time.monotonic()
            cluster.stop(place)
            for other in (place - 1, place - 2):
                wait_for_write(other % 3)
            longest = max(longest, time.monotonic() - began)
            cluster.replace(place, 4 + turn % 250)
            wait_until_ready(place)
    figure(f"{part}: longest wait for a write in {rounds} rounds, s", longest, STOPPED_SECONDS)
    assert longest < STOPPED_SECONDS, "the cluster has stopped"
