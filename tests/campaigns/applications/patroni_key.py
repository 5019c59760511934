"""Patroni's leader key, as it appears through each API."""

import base64
from typing import Any

from cluster import Cluster
from harness import b64, wait_for

KEY = "service/campaign/leader"


class LeaderKeyV2:
    """Has a TTL, and is renewed by writing it again."""

    section = "etcd"

    def __init__(self, store: Cluster) -> None:
        self.store = store

    def holder(self) -> str:
        return self._read()["value"]

    def created(self) -> int:
        return self._read()["createdIndex"]

    def wait_for_renewal(self) -> None:
        index = self._read()["modifiedIndex"]
        wait_for("a renewal", lambda: self._read()["modifiedIndex"] != index, 0.01)

    def _read(self) -> Any:
        for node in self.store.nodes:
            status, body = self.store.request(node, "GET", KEY, quorum="true")
            if status == 200:
                return body["node"]
        raise AssertionError(f"no leader key on {self.store.kind}: {body}")


class LeaderKeyV3:
    """Is attached to a lease, whose remaining time grows with a renewal."""

    section = "etcd3"

    def __init__(self, store: Cluster) -> None:
        self.store = store

    def holder(self) -> str:
        return base64.b64decode(self._read()["value"]).decode()

    def created(self) -> int:
        return int(self._read()["create_revision"])

    def wait_for_renewal(self) -> None:
        lease, remaining = self._read()["lease"], []

        def has_grown() -> bool:
            remaining.append(int(self.store.v3("lease/timetolive", ID=lease)["TTL"]))
            return remaining[-1] > min(remaining)

        wait_for("a renewal", has_grown, 0.01)

    def _read(self) -> Any:
        found = self.store.v3("kv/range", key=b64(f"/{KEY}".encode()))
        assert "kvs" in found, f"no leader key on {self.store.kind}"
        return found["kvs"][0]


APIS = {"v2": LeaderKeyV2, "v3": LeaderKeyV3}
