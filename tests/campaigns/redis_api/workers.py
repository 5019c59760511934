"""Libraries in six languages, each in a process that runs one action per line of input.

A worker's arguments are its library, the setup and the ports. It uses the first port, or asks
the Sentinels in the given order. A line has an action, a key and a token:

- `lock` tries to take a lock, and `unlock` releases the lock that was taken last.
- `hit` asks a rate limiter to admit a request.
- `add` increments a counter with WATCH. The workers that have it use database 1.

The worker responds with `yes`, `no`, or `error` and a message. It responds with `overwritten` if its
rate limiter may have set the counter to a value that it had read, which erases concurrent increments.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

SOURCES = Path(__file__).with_suffix("")
RELEASE = (
    "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end return redis.call('del', KEYS[1])"
)
# No lock or window ends during the campaign, so no verdict depends on the machine's speed.
TTL = 3600
# A rate limiter admits this many requests for each key.
LIMIT = 3


class Library(NamedTuple):
    name: str
    # This is a file in SOURCES, or the language of a compiled worker.
    program: str
    actions: str
    # The limiter sends INCR and EXPIRE in separate packets. If a server fails in between, the key
    # has no TTL until the next request.
    sets_ttl_later: bool = False
    # The limiter admits a request, and may reset its counter, if the connection fails.
    fails_open: bool = False


LIBRARIES = [
    Library("phpredis", "phpredis.php", "lock add"),
    Library("predis", "predis.php", "lock add"),
    Library("laravel", "laravel.php", "lock hit"),
    Library("ruby-redis", "ruby-redis.rb", "lock add"),
    Library("redis-client", "redis-client.rb", "lock"),
    Library("rails", "rails.rb", "lock hit", sets_ttl_later=True),
    Library("rack-attack", "rack-attack.rb", "hit", fails_open=True),
    Library("rack-attack-redis-rb", "rack-attack.rb", "hit", sets_ttl_later=True, fails_open=True),
    Library("node-redis", "node-redis.js", "lock add"),
    Library("express-rate-limit", "express-rate-limit.js", "hit"),
    Library("django-redis", "python.py", "lock hit"),
    Library("flask-limiter", "python.py", "hit"),
    Library("redlock-py", "python.py", "lock"),
    Library("pottery", "python.py", "lock"),
    Library("go-redis", "go", "lock"),
    Library("redsync", "go", "lock"),
    Library("redislock", "go", "lock"),
    Library("rueidis", "go", "lock"),
    Library("jedis", "java", "lock"),
    Library("lettuce", "java", "lock"),
    Library("shedlock", "java", "lock"),
    Library("spring-integration", "java", "lock"),
    Library("bucket4j", "java", "hit"),
]
REDISSON = Library("redisson", "java", "lock")


class Worker:
    def __init__(self, name: str, process: subprocess.Popen[str]) -> None:
        self.name = name
        self.process = process
        self.last_error = ""
        self._attempts = 0

    def ask(self, action: str, key: str) -> str:
        """Returns `yes`, `no`, `error` or `overwritten`."""
        assert self.process.stdin and self.process.stdout
        # Each attempt has its own token, so that a late release cannot end a later hold.
        self._attempts += action == "lock"
        self.process.stdin.write(f"{action} {key} {self.name}-{self._attempts}\n")
        self.process.stdin.flush()
        line = self.process.stdout.readline().strip()
        reply, _, message = line.partition(" ")
        assert reply in ("yes", "no", "error", "overwritten"), f"{self.name} {line or 'exited'}"
        self.last_error = message or self.last_error
        return reply

    def succeeds(self, action: str, key: str) -> bool:
        reply = self.ask(action, key)
        assert reply in ("yes", "no"), f"{self.name}: {action}: {self.last_error}"
        return reply == "yes"


class Launcher(NamedTuple):
    """Starts the workers of one setup."""

    # These are the commands that run a compiled worker, or the files with a certain suffix.
    commands: dict[str, list[str]]
    setup: str
    ports: list[int]
    logs: Path

    @contextmanager
    def worker(self, library: Library, number: int) -> Iterator[Worker]:
        """The number selects the node that the worker uses, or that it asks first."""
        name, first = f"{library.name}-{number}", number % len(self.ports)
        source = SOURCES / library.program
        command = self.commands.get(library.program) or [*self.commands[source.suffix], source]
        ports = map(str, self.ports[first:] + self.ports[:first])
        with (self.logs / f"{self.setup}-{name}.log").open("a") as log:
            process = subprocess.Popen(
                [*command, library.name, self.setup, *ports],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                env={**os.environ, "RELEASE": RELEASE, "TTL": str(TTL), "LIMIT": str(LIMIT)},
            )
        try:
            yield Worker(name, process)
        finally:
            process.kill()
            process.wait()
