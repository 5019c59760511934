"""A cluster of etcd, gryadka-etcd or CASPaxos with one member at each site of a WAN."""

import base64
import json
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from cluster import Cluster, etcd_program, our_program
from harness import b64
from links.wan import Wan

VOTERS = range(3)
# What etcd advises for round trips of 500 ms. CASPaxos gets no setting.
RAFT_TIMES = ["--heartbeat-interval=500", "--election-timeout=5000"]


class Failed(Exception):
    """A request got an error or no response. A write may still take effect."""


class WanCluster(Cluster):
    """Each request comes from the member's own site."""

    def __init__(self, kind: str, wan: Wan, directory: Path, has_tls: bool = False) -> None:
        super().__init__(
            kind,
            directory,
            program={"etcd": etcd_program("etcd"), "raft": our_program("gryadka-etcd")}.get(kind),
            flags=RAFT_TIMES,
            settings={"insecure": True},
            has_tls=has_tls,
            hosts=dict(enumerate(wan.hosts)),
            network=wan.at,
            request_seconds=70,
        )

    def succeeds(self, request: Any, *arguments: object) -> bool:
        try:
            request(*arguments)
        except Failed:
            return False
        return True

    def _must(self, site: int, path: str, **request: object) -> Any:
        status, body = self.send(site, "POST", f"/v3/{path}", json.dumps(request))
        if status != 200:
            raise Failed(body[:200].decode())
        return json.loads(body)

    def put(self, site: int, key: str, value: str) -> None:
        if self.kind != "caspaxos":
            self._must(site, "kv/put", key=b64(key.encode()), value=b64(value.encode()))
            return
        status, body = self.send(site, "PUT", f"/v2/keys/{key}", urlencode({"value": value}))
        if status not in (200, 201):
            raise Failed(body[:200].decode())

    def get(self, site: int, key: str) -> str | None:
        if self.kind != "caspaxos":
            found = self._must(site, "kv/range", key=b64(key.encode())).get("kvs")
            return base64.b64decode(found[0]["value"]).decode() if found else None
        status, body = self.send(site, "GET", f"/v2/keys/{key}?quorum=true")
        if status not in (200, 404):
            raise Failed(body[:200].decode())
        return json.loads(body)["node"]["value"] if status == 200 else None
