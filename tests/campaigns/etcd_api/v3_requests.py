"""Seeded v3 requests, in the JSON gateway's form."""

import random

from harness import b64

KEYS = [d + n for d in (b"/a/", b"/b/", b"/b/c/") for n in (b"", b"1", b"10", b"2", b"x")]
KEYS += [b"/a", b"/a0", b"/a/1\0", b"\0", b"\xff", b"\xff\xff", b"a b", "\u017e".encode()]
LEASES = [1, 2, 3, 4, 2**63 - 1]
FIELD = {
    "VERSION": "version",
    "CREATE": "create_revision",
    "MOD": "mod_revision",
    "VALUE": "value",
    "LEASE": "lease",
}
ALL = {"key": b64(b"\0"), "range_end": b64(b"\0")}


class Requests:
    """Aims at the current revision, compaction and live keys, which a subclass keeps up to date."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.revision, self.compacted, self.live = 1, 0, []

    def chance(self, p):
        return self.random.random() < p

    def pick(self, *choices):
        return self.random.choice(choices)

    def flags(self, **chances):
        return {name: True for name, p in chances.items() if self.chance(p)}

    def span(self, single=0.35):
        if self.chance(0.01):
            return {}
        key = self.pick(*KEYS)
        if self.chance(single):
            return {"key": b64(key)}
        key, end = self.pick(
            (b"/a/", b"/a0"),
            (b"/b/", b"/b0"),
            (b"\0", b"\0"),
            (key, b"\0"),
            (key, self.pick(*KEYS)),
            sorted((key, self.pick(*KEYS))),
        )
        return {"key": b64(key), "range_end": b64(end)}

    def some_revision(self):
        if self.chance(0.7):
            return self.random.randint(max(self.compacted, self.revision - 60), self.revision)
        return self.pick(
            self.compacted - 1,
            self.compacted,
            self.compacted + 1,
            self.revision,
            self.revision + 1,
            self.revision + 99,
        )

    def value(self):
        return b64(self.pick(b"", b"a", b"b", self.random.randbytes(self.pick(1, 8, 8, 200))))

    def put(self):
        request = self.span(1) | self.flags(prev_kv=0.4, ignore_value=0.06, ignore_lease=0.06)
        if self.chance(0.15 if "ignore_value" in request else 1):
            request["value"] = self.value()
        if self.chance(0.2):
            request["lease"] = str(self.pick(*LEASES))
        return request

    def range(self):
        request = self.span(0.2) | self.flags(keys_only=0.2, count_only=0.1, serializable=0.15)
        if self.chance(0.45):
            request["limit"] = self.pick(1, 2, "3", 7, 100, -1)  # int64 may be a number or a string
        if self.chance(0.35):
            request["revision"] = str(self.some_revision())
        if self.chance(0.4):
            request["sort_order"] = self.pick("NONE", "ASCEND", "DESCEND")
            request["sort_target"] = self.pick("KEY", "VERSION", "CREATE", "MOD", "VALUE")
            if request["sort_target"] == "VALUE":
                request.pop("keys_only", None)  # ties would be invisible
            if request["sort_order"] == "NONE":
                request.pop("limit", None)  # etcd cuts first and sorts afterwards
        for bound in ("min_mod", "max_mod", "min_create", "max_create"):
            if self.chance(0.07):
                request[bound + "_revision"] = str(self.some_revision())
        return request

    def delete_range(self):
        return self.span(0.85) | self.flags(prev_kv=0.5)

    def compare(self):
        target = self.pick(*FIELD)
        request = {
            "target": target,
            "result": self.pick("EQUAL", "EQUAL", "NOT_EQUAL", "GREATER", "LESS"),
        }
        if self.live and self.chance(0.5):
            kv = self.pick(*self.live)
            return request | {
                "key": kv["key"],
                FIELD[target]: kv.get(FIELD[target], "" if target == "VALUE" else "0"),
            }
        operand = (
            self.value() if target == "VALUE" else str(self.pick(0, 0, 1, 2, self.some_revision()))
        )
        return request | self.span(0.7) | {FIELD[target]: operand}

    def txn(self, depth=0):
        def op():
            kind = self.pick(
                "put", "put", "range", "range", "delete_range", "txn" if depth < 2 else "put"
            )
            request = self.txn(depth + 1) if kind == "txn" else getattr(self, kind)()
            if kind == "delete_range" and request.get("range_end") == ALL["range_end"]:
                # etcd overlooks that an open range overlaps a put.
                request["range_end"] = b64(b"\xff\xff\xff")
            return {"request_" + kind: request}

        return {
            "compare": [self.compare() for _ in range(self.pick(0, 1, 1, 2))],
            "success": [op() for _ in range(self.pick(0, 1, 2, 3))],
            "failure": [op() for _ in range(self.pick(0, 1, 2))],
        }
