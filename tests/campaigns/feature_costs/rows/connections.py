"""New connections, with mutual TLS or to a member that has many."""

from contextlib import closing

from feature_costs import messages as pb
from feature_costs.row import row
from feature_costs.servers import Site, try_call
from grpc_calls import RANGE, Calls


def with_tls(site: Site, _size: int) -> None:
    cluster = site.members(mutual_tls=True)
    assert cluster.tls
    cluster.tls.set_alpn_protocols(["h2"])
    site.serve(cluster)


@row(30, "connections", with_tls)
def tls_connect(site: Site, count: int) -> None:
    with site.measured():
        for _ in range(count):
            assert try_call(site.cluster.port(0), "KV/Range", pb.ABSENT, site.cluster.tls), "a call failed"


def with_file_limit(site: Site, files: int) -> None:
    site.serve(site.members(wrapper=lambda _: ["prlimit", f"--nofile={files}"]))


@row(1600, "files", with_file_limit)
def connect_when_crowded(site: Site, files: int) -> None:
    """200 clients connect while idle connections take three quarters of the open file limit."""

    def connect(count: int) -> None:
        for _ in range(count):
            site.enter_context(closing(Calls(site.cluster.port(0)))).call(RANGE, "absent")

    connect(files * 3 // 4)
    with site.measured():
        connect(200)
