"""The fields of etcd's messages, and the keys and values that the rows use."""

import random
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from protobuf import Fields, Message, decode_fields

Item = TypeVar("Item")


def message(*names: str) -> Callable[..., Message]:
    """Returns a constructor for a message whose fields have these names, numbered from 1."""
    numbers = {name: number for number, name in enumerate(" ".join(names).split(), 1)}
    return lambda **fields: {numbers[name]: value for name, value in fields.items()}


Put = message("key value lease prev_kv")
Range = message(
    "key range_end limit revision sort_order sort_target serializable keys_only count_only",
    "min_mod_revision",
)
Delete = message("key range_end prev_kv")
Compare = message("result target key version")
Operation = message("range put delete txn")
Txn = message("compare success failure")
Compaction = message("revision physical")
Watch = message("key range_end start_revision progress_notify filters prev_kv watch_id")
WatchRequest = message("create cancel")
Grant = message("ttl id")
# The request of a renewal or a revocation, and that of a watcher's cancellation.
ById = message("id")
MemberAdd = message("peer_urls is_learner")

GREATER = ASCEND = 1
DESCEND = 2
BY_MOD_REVISION, BY_VALUE = 3, 4
NO_PUT = 0

# The fields of responses, by message.
HEADER, HEADER_REVISION = 1, 3
RANGE_KVS, RANGE_MORE, RANGE_COUNT = 2, 3, 4
KV_KEY = 1
PUT_PREV_KV = 2
DELETE_COUNT, DELETE_PREV_KVS = 2, 3
TXN_SUCCEEDED, TXN_RESPONSES = 2, 3
WATCH_CREATED, WATCH_CANCELED, WATCH_EVENTS = 3, 4, 11
RENEWAL_TTL = 3
SNAPSHOT_BLOB = 3
STATUS_LEADER = 4
LOGIN_TOKEN = 2
# The key of a lock, or the leader of an election.
OWNER = 2

PREFIX = b"/app/"
DIRECTORIES = 100
ABSENT = Range(key=b"absent")


def directory(number: int) -> bytes:
    return PREFIX + b"%04d/" % (number % DIRECTORIES)


def key(number: int) -> bytes:
    """Consecutive numbers are far apart, so the order of keys is not that of their writes."""
    return directory(number) + b"item-%08d" % number


def prefix(name: bytes = PREFIX) -> dict[str, Any]:
    return {"key": name, "range_end": name[:-1] + bytes([name[-1] + 1])}


def value(size: int = 256) -> bytes:
    """Text that compresses to about half."""
    return random.randbytes(size // 2).hex().encode()


def puts(count: int, size: int = 256, **options: object) -> list[Message]:
    return [Put(key=key(number), value=value(size), **options) for number in range(count)]


def exists(name: bytes) -> Message:
    return Compare(result=GREATER, key=name, version=0)


def revision(response: Fields) -> int:
    return int(decode_fields(response[HEADER][0])[HEADER_REVISION][0])


def chunks(items: Sequence[Item], size: int) -> list[Sequence[Item]]:
    return [items[at : at + size] for at in range(0, len(items), size)]
