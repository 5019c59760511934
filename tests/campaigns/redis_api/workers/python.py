"""Python's libraries as workers of workers.py. Each imports only what it uses."""

import os
import sys
from collections.abc import Callable
from typing import Any
from unittest.mock import patch

from redis.client import Redis
from redis.sentinel import Sentinel

Actions = dict[str, Callable[[str], Any]]

LIBRARY, SETUP, *PORTS = sys.argv[1:]
ADDRESSES = [("127.0.0.1", int(port)) for port in PORTS]
URL = f"redis://127.0.0.1:{PORTS[0]}"
MASTER = "mymaster"
TTL = int(os.environ["TTL"])
LIMIT = int(os.environ["LIMIT"])


class CounterOverwritten(Exception):
    pass


def client() -> Redis:
    return Sentinel(ADDRESSES).master_for(MASTER) if SETUP == "sentinel" else Redis(*ADDRESSES[0])


def locks(create: Callable[[str], Any]) -> Actions:
    """The actions for locks that have the methods of `threading.Lock`."""
    held = {}

    def lock(key: str) -> bool:
        held[key] = create(key)
        return held[key].acquire(blocking=False)

    def unlock(key: str) -> bool:
        held.pop(key).release()
        return True

    return {"lock": lock, "unlock": unlock}


def django_redis() -> Actions:
    from django.conf import settings
    from django.core.cache import cache

    backend = {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL}
    if SETUP == "sentinel":
        backend["LOCATION"] = f"redis://{MASTER}"
        backend["OPTIONS"] = {
            "CLIENT_CLASS": "django_redis.client.SentinelClient",
            "CONNECTION_FACTORY": "django_redis.pool.SentinelConnectionFactory",
            "SENTINELS": ADDRESSES,
        }
    settings.configure(CACHES={"default": backend})

    def hit(key: str) -> bool:
        # After an error reply, `incr` falls back to TTL, GET and SET. `add` calls `set` only with `nx`.
        with patch.object(cache.client, "set", wraps=cache.client.set) as sets:
            try:
                return cache.add(key, 1, TTL) or cache.incr(key) <= LIMIT
            finally:
                if any(not call.kwargs.get("nx") for call in sets.call_args_list):
                    raise CounterOverwritten

    return {"hit": hit, **locks(lambda key: cache.lock(key, timeout=TTL))}


def flask_limiter() -> Actions:
    from flask import Flask, request
    from flask_limiter import Limiter

    sentinels = ",".join(f"{host}:{port}" for host, port in ADDRESSES)
    app = Flask(__name__)
    # The test client then raises the error, instead of returning status 500.
    app.testing = True
    limiter = Limiter(
        lambda: request.args["key"],
        app=app,
        storage_uri=f"redis+sentinel://{sentinels}/{MASTER}" if SETUP == "sentinel" else URL,
    )

    @app.get("/")
    @limiter.limit(f"{LIMIT} per {TTL} seconds")
    def index() -> str:
        return ""

    def hit(key: str) -> bool:
        return {200: True, 429: False}[app.test_client().get(f"/?key={key}").status_code]

    return {"hit": hit}


def redlock_py() -> Actions:
    from redlock import Redlock

    manager = Redlock([client()])
    held = {}

    def lock(key: str) -> bool:
        held[key] = manager.lock(key, 1000 * TTL)
        return bool(held[key])

    def unlock(key: str) -> bool:
        manager.unlock(held.pop(key))
        return True

    return {"lock": lock, "unlock": unlock}


def pottery() -> Actions:
    from pottery import Redlock

    masters = {client()}
    return locks(lambda key: Redlock(key=key, masters=masters, auto_release_time=TTL))


def main() -> None:
    connect = {
        "django-redis": django_redis,
        "flask-limiter": flask_limiter,
        "redlock-py": redlock_py,
        "pottery": pottery,
    }[LIBRARY]
    actions = None
    for line in sys.stdin:
        action, key, _ = line.split()
        try:
            actions = actions or connect()
            reply = "yes" if actions[action](key) else "no"
        except CounterOverwritten:
            reply = "overwritten"
        except Exception as error:  # noqa: BLE001 - The libraries share no base class for errors.
            reply = f"error {error!r}"
        print(reply, flush=True)


if __name__ == "__main__":
    main()
