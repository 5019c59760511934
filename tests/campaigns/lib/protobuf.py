"""Protocol buffers without a schema. Every field is a varint or has a length."""

from collections import defaultdict
from typing import Any

from grpc_socket import varint

# From field numbers to integers, text, bytes, other messages, or lists of one of these.
Message = dict[int, Any]
# From field numbers to all their values. Nested messages stay encoded.
Fields = dict[int, list[Any]]


def encode_message(message: Message) -> bytes:
    parts: list[bytes] = []
    for number, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                parts += varint(number << 3), varint(value)
            else:
                data = value.encode() if isinstance(value, str) else value
                data = encode_message(data) if isinstance(data, dict) else data
                parts += varint(number << 3 | 2), varint(len(data)), data
    return b"".join(parts)


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    """Returns the number and the position after it."""
    if data[at] < 128:
        return data[at], at + 1
    high, end = read_varint(data, at + 1)
    return high << 7 | data[at] & 127, end


def decode_fields(data: bytes) -> Fields:
    """An absent field yields an empty list."""
    fields: Fields = defaultdict(list)
    at = 0
    while at < len(data):
        tag, at = read_varint(data, at)
        number, at = read_varint(data, at)
        if tag & 7 == 2:
            fields[tag >> 3].append(data[at : at + number])
            at += number
        else:
            fields[tag >> 3].append(number)
    return fields
