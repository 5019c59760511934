"""A client of a release that writes, holds a lock, and later checks what was acknowledged.

It reaches the members as through a Service: each connection goes to one ready pod, and lasts until
either side closes it. It repeats no read or write.
"""

import base64
import http.client
import json
import socket
import ssl
import threading
import time
from contextlib import suppress

from harness import b64
from history import assert_kept

import redis

LOCK_SECONDS = 300
PREFIX = "shop:"


class Refused(Exception):
    """The server has responded with an error."""


ERRORS = (Refused, OSError, http.client.HTTPException, redis.RedisError)


class Etcd:
    """etcd v3 through the JSON gateway."""

    def __init__(self, address, tls, login):
        self.address, self.tls, self.login = address, tls, login
        self.connection, self.token = http.client.HTTPConnection("gryadka"), None

    def close(self):
        self.connection.close()
        self.token = None

    def call(self, method, **body):
        if self.login and not self.token and method != "auth/authenticate":
            self.token = self.call("auth/authenticate", name=self.login[0], password=self.login[1])["token"]
        if not self.connection.sock:
            plain = socket.create_connection((self.address(), 2379), 15)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
            self.connection.sock = self.tls.wrap(plain) if self.tls else plain
        self.connection.request("POST", f"/v3/{method}", json.dumps(body), {"Authorization": self.token or ""})
        response = self.connection.getresponse()
        text = response.read()
        if response.status != 200 or "error" in json.loads(text):
            raise Refused(method, text)
        return json.loads(text)

    def put(self, key, value):
        self.call("kv/put", key=b64(key.encode()), value=b64(value.encode()))

    def get(self, key):
        found = self.call("kv/range", key=b64(key.encode())).get("kvs")
        return found and base64.b64decode(found[0]["value"]).decode()

    def acquire(self, key, holder):
        if holder == "holder":
            self.call("lease/grant", ID=1, TTL=LOCK_SECONDS)
        is_free = {"key": b64(key.encode()), "target": "CREATE", "create_revision": 0}
        put = {"key": b64(key.encode()), "value": b64(holder.encode()), "lease": int(holder == "holder")}
        return self.call("kv/txn", compare=[is_free], success=[{"request_put": put}]).get("succeeded")

    def renew(self, key, holder, attempts=2):
        try:
            return int(self.call("lease/keepalive", ID=1)["result"].get("TTL", 0)) > 0
        except Refused as error:
            # Renewals are a stream. A member that stops ends its streams, and clients open new ones.
            if attempts == 1 or "server stopped" not in str(error):
                raise
            self.close()
            return self.renew(key, holder, attempts - 1)


class Redis:
    RENEW = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('EXPIRE', KEYS[1], ARGV[2])"

    def __init__(self, address, tls, login):
        class Connection(redis.Connection):
            def _connect(self):
                self.host = address()
                return tls.wrap(super()._connect()) if tls else super()._connect()

        name, password = login or (None, None)
        self.pool = redis.ConnectionPool(Connection, username=name, password=password, socket_timeout=15)
        self.client = redis.Redis(connection_pool=self.pool)
        self.close, self.put = self.pool.disconnect, self.client.set

    def get(self, key):
        return (found := self.client.get(key)) and found.decode()

    def acquire(self, key, holder):
        return self.client.set(key, holder, nx=True, ex=LOCK_SECONDS)

    def renew(self, key, holder):
        return self.client.eval(self.RENEW, 1, key, holder, LOCK_SECONDS)


class Tls:
    def __init__(self, directory, name):
        self.context, self.name = ssl.create_default_context(cafile=directory / "ca.crt"), name
        self.context.load_cert_chain(directory / "tls.crt", directory / "tls.key")

    def wrap(self, plain):
        return self.context.wrap_socket(plain, server_hostname=self.name)


class Client:
    """Several connections, so that every member that leaves is likely to have one."""

    CONNECTIONS = 4

    def __init__(self, connect):
        self.connect, self.acknowledged, self.failures, self.violations = connect, {}, [], []
        self.is_stopped, self.writes = threading.Event(), [0] * self.CONNECTIONS
        assert connect().acquire(f"{PREFIX}lock", "holder")
        self.threads = [threading.Thread(target=self.run, args=[n], daemon=True) for n in range(self.CONNECTIONS)]
        for thread in self.threads:
            thread.start()

    def run(self, number):
        store, count = self.connect(), 0
        while not self.is_stopped.wait(0.25):
            count += 1
            key, value = f"{PREFIX}{number}:{count}", str(time.time())
            try:
                store.put(key, value)
                self.acknowledged[key] = value
                self.writes[number] += 1
                if count % 10 == 0:
                    self.check_lock(store)
                    if store.get(key) != value:
                        self.violations.append(f"{key} cannot be read back")
                # Members that have joined get their share of the connections.
                if count % 60 == 0:
                    store.close()
            except ERRORS as error:
                self.failures.append(f"{time.strftime('%T')} {error!r}")
                store.close()

    def check_lock(self, store):
        if not store.renew(f"{PREFIX}lock", "holder") or store.acquire(f"{PREFIX}lock", "rival"):
            self.violations.append("the lock was lost")

    def stop(self):
        self.is_stopped.set()
        for thread in self.threads:
            thread.join()

    def check(self, written):
        store = self.connect()
        assert_kept("the release", written, {key: store.get(key) for key in written})
        self.check_lock(store)
        assert not self.violations, self.violations[:5]


class Stranger(threading.Thread):
    """Tries to read and write without a login at every member, whether that is ready or not."""

    def __init__(self, release):
        super().__init__(daemon=True)
        self.release, self.attempts, self.served, self.is_stopped = release, 0, [], threading.Event()

    def run(self):
        while not self.is_stopped.wait(0.3):
            for address in self.release.member_addresses():
                store = self.release.connect(address, ())
                for attempt, arguments in ((store.get, [f"{PREFIX}lock"]), (store.put, [f"{PREFIX}stranger", "here"])):
                    self.attempts += 1
                    with suppress(*ERRORS):
                        attempt(*arguments)
                        self.served.append(f"{time.strftime('%T')} {address}")
                store.close()
