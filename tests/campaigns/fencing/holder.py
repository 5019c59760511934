"""redis-py's lock as a holder of main.py. Argument: the node's port."""

import json
import sys
from contextlib import closing
from http.client import HTTPConnection

from redis.backoff import NoBackoff
from redis.client import Redis
from redis.exceptions import RedisError
from redis.retry import Retry


class Holder:
    def __init__(self, port: int) -> None:
        self.client = Redis("127.0.0.1", port, socket_timeout=2, retry=Retry(NoBackoff(), 0))

    def acquire(self, seconds: str) -> bool:
        self.lock, self.kept = self.client.lock("lock", timeout=int(seconds)), None
        return self.lock.acquire(blocking=False)

    def token(self) -> int | None:
        token = self.client.execute_command("GRYADKA.TOKEN", self.lock.name, self.lock.local.token)
        self.kept = self.kept or token
        return token

    def write(self, port: str, text: str) -> int:
        with closing(HTTPConnection("127.0.0.1", int(port))) as connection:
            connection.request("PUT", f"/?token={self.kept}", text)
            return connection.getresponse().status

    def extend(self) -> bool:
        return self.lock.extend(self.lock.timeout, replace_ttl=True)

    def release(self) -> None:
        self.lock.release()


if __name__ == "__main__":
    holder = Holder(int(sys.argv[1]))
    for action, *arguments in map(str.split, sys.stdin):
        try:
            print(json.dumps(getattr(holder, action)(*arguments)), flush=True)
        except RedisError as error:
            print(action, repr(error), file=sys.stderr)
            print("null", flush=True)
