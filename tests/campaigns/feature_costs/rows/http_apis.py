"""The JSON gateway of the v3 API, and the v2 API."""

import json

from cluster import etcd_program
from feature_costs import messages as pb
from feature_costs.client import expect
from feature_costs.row import KEYS, filled, row
from feature_costs.servers import Site
from harness import b64


def gateway(site: Site, method: str, **fields: bytes) -> bytes:
    return site.http("POST", f"/v3/kv/{method}", json.dumps({name: b64(it) for name, it in fields.items()}))


@row(KEYS, "keys", filled, shared=True)
def gateway_range(site: Site, keys: int) -> None:
    with site.measured():
        response = gateway(site, "range", **pb.prefix())
    expect(len(json.loads(response)["kvs"]), keys, "keys")


@row(100, "pairs")
def gateway_put_and_get(site: Site, count: int) -> None:
    with site.measured():
        for number in range(count):
            gateway(site, "put", key=pb.key(number), value=pb.value())
            gateway(site, "range", key=pb.key(number))


def with_v2(site: Site, _size: int) -> None:
    """etcd 3.5 is the last release with this API."""
    site.serve(site.members("--enable-v2", etcd=etcd_program("etcd")))


def v2_fill(site: Site, keys: int) -> None:
    for number in range(keys):
        site.http("PUT", f"/v2/keys{pb.key(number).decode()}", f"value={pb.value().decode()}")


@row(150, "keys", with_v2, shared=True)
def v2_set_and_get(site: Site, keys: int) -> None:
    with site.measured():
        v2_fill(site, keys)
        for number in range(keys):
            site.http("GET", f"/v2/keys{pb.key(number).decode()}")


@row(150, "keys", with_v2, shared=True)
def v2_list(site: Site, keys: int) -> None:
    v2_fill(site, keys)
    with site.measured():
        for _ in range(50):
            site.http("GET", "/v2/keys/app?recursive=true&sorted=true")
