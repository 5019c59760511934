#!/usr/bin/env python3
"""A store that speaks as much of etcd's v2 API as a counter needs, and is wrong in one way.

    fake.py ADDRESS PORT FILE WAY

All of its nodes share FILE, one at a time, so that it is right unless it is told not to be:

    right    it is right
    stale    a read may show what was there a tenth of a second ago
    early    a write is acknowledged a moment before it is made
    forgets  a node that starts forgets all that was written
    silent   every other second nobody is answered for 700 ms
"""

import contextlib
import fcntl
import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

address, port, path, way = sys.argv[1:]


def with_state(change):
    """Gives what `change` makes of all keys; nobody else touches them meanwhile."""
    with open(path + ".lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            with open(path, encoding="utf-8") as file:
                before = file.read()
        except FileNotFoundError:
            before = '{"index": 0, "keys": {}}'
        state = json.loads(before)
        answer = change(state)
        after = json.dumps(state)
        if after != before:
            # A node that is killed meanwhile leaves the former file.
            with open(path + ".new", "w", encoding="utf-8") as file:
                file.write(after)
            os.replace(path + ".new", path)
        return answer


copy = {"at": 0.0, "state": None}


class Node(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.wait()
        key = urlsplit(self.path).path.removeprefix("/v2/keys")
        if way == "stale" and time.time() - copy["at"] < 0.1:
            state = copy["state"]
        else:
            state = with_state(lambda state: json.loads(json.dumps(state)))
            copy.update(at=time.time(), state=state)
        if key in state["keys"]:
            self.answer(200, {"action": "get", "node": state["keys"][key]}, state["index"])
        else:
            self.refuse(404, 100, "Key not found", state["index"])

    def do_PUT(self):
        self.wait()
        url = urlsplit(self.path)
        key = url.path.removeprefix("/v2/keys")
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        given = {name: values[0] for name, values in (parse_qs(url.query) | parse_qs(body)).items()}

        def put(state, is_made=True):
            former = state["keys"].get(key)
            if given.get("prevExist") == "false" and former:
                return 412, 105, "Key already exists", state["index"]
            if "prevIndex" in given or "prevValue" in given:
                if not former:
                    return 404, 100, "Key not found", state["index"]
                index = given.get("prevIndex", str(former["modifiedIndex"]))
                value = given.get("prevValue", former["value"])
                if (index, value) != (str(former["modifiedIndex"]), former["value"]):
                    return 412, 101, "Compare failed", state["index"]
            index = state["index"] + 1
            created = former["createdIndex"] if former else index
            node = {"key": key, "value": given["value"], "modifiedIndex": index, "createdIndex": created}
            if is_made:
                state["index"] = index
                state["keys"][key] = node
            return node, former

        if way == "early":
            made = with_state(lambda state: put(state, is_made=False))
            threading.Timer(0.02, with_state, [put]).start()
        else:
            made = with_state(put)
        if len(made) == 4:
            self.refuse(*made)
            return
        node, former = made
        answer = {"action": "set", "node": node}
        if former:
            answer["prevNode"] = former
        self.answer(200 if former else 201, answer, node["modifiedIndex"])

    def wait(self):
        if way == "silent":
            time.sleep(max(0, 0.7 - time.time() % 2))

    def refuse(self, status, code, message, index):
        self.answer(status, {"errorCode": code, "message": message, "cause": "", "index": index}, index)

    def answer(self, status, body, index):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.send_header("X-Etcd-Index", str(index))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


if way == "forgets":
    with contextlib.suppress(FileNotFoundError):
        os.remove(path)
ThreadingHTTPServer((address, int(port)), Node).serve_forever()
