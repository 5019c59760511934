"""Replaces the hosts of a cluster in turn, each as soon as the previous one passes /readyz."""

import http.client
import json
import os
import random
import shutil
import subprocess
import threading
import time
from contextlib import closing
from pathlib import Path
from typing import Any

from harness import figure, wait_for

# A cluster that takes no write for this long has stopped. An election is far shorter.
STOPPED_SECONDS = 5


class Cluster:
    """Three places, each of which has one host after another. Host N has the address 127.0.1.N."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.binaries = Path(os.environ["GRYADKA_BIN"])
        self.hosts = [1, 2, 3]
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def send(self, place: int, method: str, path: str, body: object = None) -> Any:
        """The body of a successful response, or None."""
        connection = http.client.HTTPConnection(f"127.0.1.{self.hosts[place]}", 2379, timeout=3)
        try:
            with closing(connection):
                connection.request(method, path, None if body is None else json.dumps(body))
                response = connection.getresponse()
                return response.read() if response.status in (200, 201) else None
        except (OSError, http.client.HTTPException):
            return None

    def spawn(self, place: int, program: str, *arguments: str) -> None:
        with (self.directory / f"host{self.hosts[place]}.log").open("a") as log:
            command = [str(self.binaries / program), *arguments]
            self.processes[place] = subprocess.Popen(command, cwd=self.directory, stderr=log)

    def kill(self, place: int) -> None:
        self.processes[place].kill()
        self.processes[place].wait()

    def start(self, place: int) -> None:
        raise NotImplementedError

    def replace(self, place: int, host: int) -> None:
        raise NotImplementedError

    def writes(self, place: int) -> bool:
        raise NotImplementedError


class Raft(Cluster):
    def start(self, place: int) -> None:
        host = self.hosts[place]
        members = ",".join(f"m{it}=http://127.0.1.{it}:2380" for it in self.hosts)
        client, peer = f"http://127.0.1.{host}:2379", f"http://127.0.1.{host}:2380"
        flags = (
            f"--name=m{host} --initial-cluster={members} "
            f"--initial-cluster-state={'existing' if host > 3 else 'new'} "
            f"--listen-client-urls={client} --advertise-client-urls={client} "
            f"--listen-peer-urls={peer} --initial-advertise-peer-urls={peer}"
        )
        self.spawn(place, "gryadka-etcd", *flags.split())

    def replace(self, place: int, host: int) -> None:
        def call(action: str, request: object) -> Any:
            path = f"/v3/cluster/member/{action}"
            return json.loads(wait_for(path, lambda: self.send(place - 1, "POST", path, request)))

        old = [f"http://127.0.1.{self.hosts[place]}:2380"]
        members = call("list", {})["members"]
        call("remove", {"ID": next(it["ID"] for it in members if it["peerURLs"] == old)})
        call("add", {"peerURLs": [f"http://127.0.1.{host}:2380"]})
        self.hosts[place] = host
        self.start(place)

    def writes(self, place: int) -> bool:
        return bool(self.send(place, "POST", "/v3/kv/put", {"key": "aw=="}))


class Caspaxos(Cluster):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.publish_names()
        subprocess.run(["mount", "--bind", directory / "hosts", "/etc/hosts"], check=True)

    def publish_names(self) -> None:
        lines = (f"127.0.1.{host} pod{place}\n" for place, host in enumerate(self.hosts))
        (self.directory / "hosts").write_text("".join(lines))

    def start(self, place: int) -> None:
        nodes = {
            f"p{at}": {
                "host": f"pod{at}",
                "data_dir": f"data{at}",
                "listen": {"client": f"127.0.1.{host}:2379", "peer": f"127.0.1.{host}:2380"},
            }
            for at, host in enumerate(self.hosts)
        }
        acceptors = {f"a{node}": {"node": node, "storage": {"embedded": {}}} for node in nodes}
        proposer = {"acceptors": list(acceptors), "quorum": {"read": 2, "write": 2}}
        proposers = {node: {"node": node, **proposer} for node in nodes}
        file = {"insecure": True, "self_repair": True, "nodes": nodes}
        file |= {"acceptors": acceptors, "proposers": proposers}
        (self.directory / "cluster.json").write_text(json.dumps(file))
        deploy = [str(self.binaries / "gryadkactl"), "deploy", "cluster.json", f"p{place}"]
        subprocess.run([*deploy, "--out", "."], cwd=self.directory, check=True, capture_output=True)
        self.spawn(place, "gryadka", f"p{place}.json")

    def replace(self, place: int, host: int) -> None:
        """Half of the new hosts get the volume of the old one."""
        if random.random() < 0.5:
            shutil.rmtree(self.directory / f"data{place}")
        self.hosts[place] = host
        self.start(place)
        threading.Timer(random.uniform(0, 2), self.publish_names).start()

    def writes(self, place: int) -> bool:
        return bool(self.send(place, "PUT", "/v2/keys/k?value=v"))


CLUSTERS = {"raft-hosts": Raft, "caspaxos-hosts": Caspaxos}


def run(part: str, parent: Path, rounds: int) -> None:
    (parent / part).mkdir()
    cluster, longest = CLUSTERS[part](parent / part), 0.0

    def wait_until_ready(place: int) -> None:
        wait_for("/readyz", lambda: cluster.send(place, "GET", "/readyz"), 0.005)

    def wait_for_write(place: int) -> None:
        wait_for("a write", lambda: cluster.writes(place), 0.01)

    for step in (cluster.start, wait_until_ready):
        for place in range(3):
            step(place)
    for turn in range(rounds):
        place, began = turn % 3, time.monotonic()
        cluster.kill(place)
        for other in (place - 1, place - 2):
            wait_for_write(other % 3)
        longest = max(longest, time.monotonic() - began)
        cluster.replace(place, 4 + turn % 250)
        wait_until_ready(place)
    for place in range(3):
        cluster.kill(place)
    figure(f"{part}: longest wait for a write in {rounds} rounds, s", longest, STOPPED_SECONDS)
    assert longest < STOPPED_SECONDS, "the cluster has stopped"
