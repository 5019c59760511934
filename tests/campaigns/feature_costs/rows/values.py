"""Large values and large transactions."""

from feature_costs import messages as pb
from feature_costs.client import expect
from feature_costs.row import row
from feature_costs.servers import Site
from protobuf import encode_message

# etcd's default limit.
TXN_OPERATIONS = 128


def large_puts(site: Site, count: int, size: int) -> None:
    requests = [encode_message(it) for it in pb.puts(count, size)]
    with site.measured():
        site.client.call_all("KV/Put", requests, depth=4)


def large_gets(site: Site, count: int, size: int) -> None:
    site.client.call_all("KV/Put", pb.puts(10, size), depth=4)
    requests = [pb.Range(key=pb.key(number % 10)) for number in range(count)]
    with site.measured():
        site.client.call_all("KV/Range", requests, depth=4)


@row(50, "puts")
def put_100_kb(site: Site, count: int) -> None:
    large_puts(site, count, 100_000)


@row(200, "gets")
def get_100_kb(site: Site, count: int) -> None:
    large_gets(site, count, 100_000)


@row(8, "puts")
def put_1_mb(site: Site, count: int) -> None:
    large_puts(site, count, 1_000_000)


@row(20, "gets")
def get_1_mb(site: Site, count: int) -> None:
    large_gets(site, count, 1_000_000)


@row(30, "transactions")
def txn_128_puts(site: Site, count: int) -> None:
    operations = [pb.Operation(put=it) for it in pb.puts(count * TXN_OPERATIONS)]
    requests = [encode_message(pb.Txn(success=operations[first::count])) for first in range(count)]
    with site.measured():
        site.client.call_all("KV/Txn", requests, depth=4)


@row(50, "transactions")
def txn_128_compares_and_gets(site: Site, count: int) -> None:
    site.client.put_all(pb.puts(TXN_OPERATIONS))
    keys = [pb.key(number) for number in range(TXN_OPERATIONS)]
    gets = [pb.Operation(range=pb.Range(key=it)) for it in keys]
    request = encode_message(pb.Txn(compare=[pb.exists(it) for it in keys], success=gets))
    with site.measured():
        response = site.client.call_all("KV/Txn", [request] * count, depth=4)
    expect(response[pb.TXN_SUCCEEDED], [1], "succeeded")
