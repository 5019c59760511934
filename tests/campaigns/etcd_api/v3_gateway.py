"""Calls the v3 JSON gateway, and removes from responses what may differ between servers.

That is: cluster_id, member_id and raft_term; the order of ties in a sort, of leases and of a
lease's keys; a lease's remaining seconds; how a watch batches revisions; and an error's wrapping
(its HTTP status, gRPC code and text remain).
"""

import http.client
import itertools
import json
import time
from typing import Any
from urllib.parse import urlsplit

from etcd_api.v3_requests import FIELD

BROKEN = (OSError, ValueError, http.client.HTTPException)


class Server:
    """Sends each request to the next member."""

    def __init__(self, urls):
        self.hosts = [urlsplit(url).netloc for url in urls]
        self.turn = itertools.cycle(self.hosts)

    def open(self, path, body):
        host = next(self.turn)
        if len(self.hosts) > 1 and (
            path == "watch" or path.startswith("lease/") or "serializable" in json.dumps(body)
        ):
            # These may be served from a member's own state: let it catch up.
            Server([f"http://{host}"]).call("kv/range", {"key": "AA=="})
        connection = http.client.HTTPConnection(host, timeout=10)
        connection.request(
            "POST", "/v3/" + path, json.dumps(body).encode(), {"Content-Type": "application/json"}
        )
        return connection, connection.getresponse()

    def call(self, path, body):
        try:
            connection, reply = self.open(path, body)
            text = reply.read()
            connection.close()
            response = json.loads(text)
        except BROKEN as error:
            return {"broken": repr(error)}
        if reply.status != 200:
            status = 400 if reply.status == 412 else reply.status  # older gateways say 412
            return {
                "http": status,
                "code": response.get("code"),
                "message": response.get("message"),
            }
        return anonymous(response)


def anonymous(value):
    if isinstance(value, dict):
        return {
            k: anonymous(v)
            for k, v in value.items()
            if k not in ("cluster_id", "member_id", "raft_term")
        }
    return [anonymous(v) for v in value] if isinstance(value, list) else value


def normalize(path: str, request: Any, response: Any, keys_only_has_lease: bool) -> Any:
    if path == "kv/range" and request.get("keys_only") and not keys_only_has_lease:
        for kv in response.get("kvs", []):
            kv.pop("lease", None)
    if path == "kv/range" and request.get("sort_target") in FIELD and "kvs" in response:
        field = FIELD[request["sort_target"]]
        ties = [
            sorted(group, key=lambda kv: kv.get("key", ""))
            for _, group in itertools.groupby(response["kvs"], lambda kv: kv.get(field))
        ]
        if response.get("more") and ties:  # the limit may have cut the last tie anywhere
            ties[-1] = [{field: kv.get(field)} for kv in ties[-1]]
        response["kvs"] = [kv for tie in ties for kv in tie]
    elif path == "kv/txn":
        branch = request.get("success" if response.get("succeeded") else "failure", [])
        for op, result in zip(branch, response.get("responses", [])):
            for kind in ("range", "txn"):
                if "request_" + kind in op and "response_" + kind in result:
                    inner = op["request_" + kind], result["response_" + kind]
                    normalize("kv/" + kind, *inner, keys_only_has_lease)
    elif path.endswith("lease/timetolive"):
        response.get("keys", []).sort()
        if 0 < int(response.get("TTL", 0)) <= int(response.get("grantedTTL", 0)):
            response["TTL"] = "running"
    elif path.endswith("lease/leases"):
        response.get("leases", []).sort(key=str)
    elif path == "lease/grant" and "ID" not in request and "ID" in response:
        response["ID"] = "chosen"
    return response


class Watch:
    """Collects the events of one watcher, and any breach of the watch protocol."""

    def __init__(self, server, request):
        self.seen, self.connection = {"events": []}, None
        try:
            self.connection, self.stream = server.open("watch", {"create_request": request})
            self.seen["created"] = self.next()
        except BROKEN as error:
            self.seen["broken"] = repr(error)

    def next(self):
        message = json.loads(self.stream.readline())
        if "result" not in message:
            raise ValueError(message)
        return anonymous(message["result"])

    def until(self, revision):
        seen, last, deadline = self.seen, 0, time.monotonic() + 20
        try:
            while "broken" not in seen and not seen["created"].get("canceled") and last < revision:
                if time.monotonic() > deadline:
                    raise TimeoutError
                message = self.next()
                if message.get("watch_id") != seen["created"].get("watch_id"):
                    seen["wrong watch_id"] = True
                if message.get("canceled"):
                    message.pop("header", None)
                    seen["canceled"] = message
                    break
                revisions = [int(e["kv"]["mod_revision"]) for e in message.get("events", [])]
                if revisions:
                    if revisions[0] == last:
                        seen["revision split over messages"] = last
                    last = revisions[-1]
                    if int(message["header"]["revision"]) < last:
                        seen["header behind its events"] = last
                    seen["events"] += message["events"]
        except BROKEN + (KeyError,) as error:
            seen["broken"] = repr(error)
        if self.connection:
            self.connection.close()
        return seen
