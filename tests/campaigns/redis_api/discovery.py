"""redis-py's settings for failover, which are the same for Sentinel and for our nodes."""

from redis.backoff import NoBackoff
from redis.client import Redis
from redis.retry import Retry
from redis.sentinel import Sentinel


def discover(addresses: list[tuple[str, int]], first: int, timeout: float) -> Redis:
    """A client that asks the address with the index `first` before the others."""
    settings = {
        "socket_timeout": timeout,
        "socket_connect_timeout": timeout,
        # A resent INCR could count twice.
        "retry": Retry(NoBackoff(), 0),
    }
    sentinels = addresses[first:] + addresses[:first]
    return Sentinel(sentinels, sentinel_kwargs=settings, **settings).master_for("mymaster")
