"""What Kubernetes needs from its store. Each check builds on the ones before it."""

import base64
import json
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from harness import b64
from kube_control_plane import EVENT_TTL, ControlPlane

NS = "/api/v1/namespaces/t"
APPS = "/apis/apps/v1/namespaces/t"
# The apiserver's cache would hide the store. So secrets are not cached, and
# what matters is checked both ways.
CACHED, DIRECT = BOTH = NS + "/configmaps", NS + "/secrets"
CHECKS = []
check = CHECKS.append


def same(what, got, want):
    assert got == want, f"{what}: {str(got)[:140]}, not {str(want)[:140]}"


def data(value):
    return {"data": {"v": b64(str(value).encode())}}


def value(one):
    return base64.b64decode(one["data"]["v"]).decode()


def resource(name, v=0):
    return {"metadata": {"name": name}} | data(v)


def rv(one):
    return int(one["metadata"]["resourceVersion"])


def brief(objects):
    return [(one["metadata"]["name"], rv(one), one.get("data")) for one in objects]


def take(stream, count):
    with stream:
        return [json.loads(line) for _, line in zip(range(count), stream)]


@check
def readyz(kube: ControlPlane):
    kube.start_apiserver("0")
    for path in ("/readyz/etcd", "/readyz/etcd-readiness", "/livez/etcd"):
        kube.api("GET", path)
    kube.kubectl("create", "namespace", "t")


@check
def create_get_patch_delete(kube: ControlPlane):
    for path in BOTH:
        made = kube.api("POST", path, resource("a", 1))
        same("get", kube.api("GET", path + "/a"), made)
        patched = kube.api("PATCH", path + "/a", data(2))
        assert rv(patched) > rv(made), "resourceVersion did not grow"
        same(
            "get after patch",
            brief([kube.api("GET", path + "/a")]),
            [("a", rv(patched), data(2)["data"])],
        )
        kube.api("DELETE", path + "/a")
        kube.api("GET", path + "/a", want=[404])


@check
def conflict(kube: ControlPlane):
    for path in BOTH:
        old = kube.api("POST", path, resource("c"))
        kube.api("POST", path, resource("c"), want=[409])
        kube.api("PUT", path + "/c", old | data(1))
        kube.api("PUT", path + "/c", old | data(2), want=[409])
        kube.api(
            "DELETE", path + "/c", {"preconditions": {"resourceVersion": str(rv(old))}}, want=[409]
        )
        same("value", value(kube.api("GET", path + "/c")), "1")


@check
def paginated_list_across_writes(kube: ControlPlane):
    for path in BOTH:
        for i in range(30):
            kube.api("POST", path, resource(f"p{i:02}"))
        before, page = kube.items(path), kube.api("GET", path + "?limit=7")
        first, got = rv(page), page["items"]
        same("first page", len(got), 7)
        for i in range(9):
            if not page["metadata"].get("continue"):
                break
            same(
                "remainingItemCount",
                page["metadata"].get("remainingItemCount"),
                len(before) - len(got),
            )
            kube.api("DELETE", f"{path}/p{29 - i}")
            kube.api("PATCH", f"{path}/p{20 - i}", data("new"))
            kube.api("POST", path, resource(f"q{i}"))
            page = kube.api("GET", f"{path}?limit=7&continue={quote(page['metadata']['continue'])}")
            same("revision of a page", rv(page), first)
            got += page["items"]
        same("pages", brief(got), brief(before))
        same(
            "exact list",
            brief(kube.items(f"{path}?resourceVersion={first}&resourceVersionMatch=Exact")),
            brief(before),
        )


@check
def watch_from_resource_version(kube: ControlPlane):
    for path in BOTH:
        since = rv(kube.api("POST", path, resource("before")))
        made, patched = (
            kube.api("POST", path, resource("w", 1)),
            kube.api("PATCH", path + "/w", data(2)),
        )
        kube.api("DELETE", path + "/w")
        stream = kube.watch(path, since)
        live = kube.api("POST", path, resource("w", 3))
        events = take(stream, 4)
        same("events", [e.get("type") for e in events], ["ADDED", "MODIFIED", "DELETED", "ADDED"])
        same("values", [value(e["object"]) for e in events], list("1223"))
        a, b, c, d = (rv(e["object"]) for e in events)
        assert (a, b, d) == (rv(made), rv(patched), rv(live)) and b < c < d, (
            f"revisions {a, b, c, d}"
        )


@check
def consistent_list_by_progress(kube: ControlPlane):
    for i in range(10):
        kube.api("POST", CACHED, resource(f"f{i}"))
        other = kube.api(
            "POST", DIRECT, resource(f"f{i}")
        )  # a revision that the cache's watch does not see
        listed = kube.api("GET", CACHED)
        assert rv(listed) >= rv(other) and f"f{i}" in [x[0] for x in brief(listed["items"])], (
            "stale list"
        )
    name = "apiserver_watch_cache_consistent_read_total"
    same(
        "lists that waited for progress in vain",
        kube.metric(name, r'fallback="true"\S*"configmaps"'),
        0,
    )
    used = kube.metric(name, r'fallback="false"\S*"configmaps",success="true"') >= 10
    assert used, "the apiserver does not trust progress notifications; see the version in Status"


@check
def concurrent_writers_lose_nothing(kube: ControlPlane):
    fault, path = kube.fault, DIRECT + "/n"
    stream = kube.watch(
        DIRECT, rv(kube.api("POST", DIRECT, resource("n"))), "&fieldSelector=metadata.name=n", 150
    )
    won, unknown, deadline = [], [], time.monotonic() + 120

    def writer(goal):
        while len(won) < goal and time.monotonic() < deadline and kube.running:
            status, one = kube.call("GET", path)
            if status == 200:
                next_ = int(value(one)) + 1
                status, _ = kube.call("PUT", path, one | data(next_))
                if status == 200:
                    won.append(next_)
            if status not in (200, 409):
                unknown.append(status)
                time.sleep(0.1)

    pool = ThreadPoolExecutor(4)
    writers = [pool.submit(writer, 150) for _ in range(4)]
    if fault:
        kube.wait("first writes", lambda: len(won) > 10)
        fault()
    for one in writers:
        one.result()
    assert len(won) >= 150, f"only {len(won)} increments"
    assert fault or not unknown, f"errors: {unknown}"
    same("distinct increments", len(set(won)), len(won))
    last = int(value(kube.api("GET", path)))
    assert max(won) <= last <= len(won) + len(unknown), (
        f"counter is {last} after {len(won)} increments"
    )
    same(
        "watched",
        [int(value(e["object"])) if e["type"] == "MODIFIED" else e for e in take(stream, last)],
        list(range(1, last + 1)),
    )
    return f"{last} increments, {len(unknown)} errors"


@check
def objects_of_1_mb(kube: ControlPlane):
    for path in BOTH:
        since = rv(kube.api("GET", path + "?limit=1"))
        size = 500_000 if path == DIRECT else 375_000  # stored: 1,000,000 bytes
        values = [secrets.token_hex(size) for _ in range(6)]  # together above gRPC's usual 4 MiB
        for i, one in enumerate(values):
            kube.api("POST", path, resource(f"big{i}", one))
        same(
            "list",
            [value(x) for x in kube.items(path) if x["metadata"]["name"].startswith("big")],
            values,
        )
        for i in range(6):
            kube.api("DELETE", f"{path}/big{i}")
        same("watch", [value(e["object"]) for e in take(kube.watch(path, since), 12)], values * 2)


@check
def custom_resource(kube: ControlPlane):
    kube.api(
        "POST",
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        {
            "metadata": {"name": "beds.garden.test"},
            "spec": {
                "group": "garden.test",
                "scope": "Namespaced",
                "names": {"plural": "beds", "kind": "Bed"},
                "versions": [
                    {
                        "name": "v1",
                        "served": True,
                        "storage": True,
                        "schema": {
                            "openAPIV3Schema": {
                                "type": "object",
                                "x-kubernetes-preserve-unknown-fields": True,
                            }
                        },
                    }
                ],
            },
        },
    )
    path = "/apis/garden.test/v1/namespaces/t/beds"
    kube.wait("the new resource", lambda: kube.call("GET", path)[0] == 200)
    made = kube.api("POST", path, {"apiVersion": "garden.test/v1", "kind": "Bed"} | resource("one"))
    kube.api("PATCH", path + "/one", data(1))
    same("watch", [value(e["object"]) for e in take(kube.watch(path, rv(made)), 1)], ["1"])
    same("kubectl", kube.kubectl("get", "beds", "-o", "name"), "bed.garden.test/one\n")


@check
def event_ttl(kube: ControlPlane):
    began = time.monotonic()
    made = kube.api(
        "POST", NS + "/events", {"metadata": {"name": "e"}, "involvedObject": {"namespace": "t"}}
    )
    events = take(
        kube.watch(NS + "/events", rv(made), "&fieldSelector=metadata.name=e", EVENT_TTL + 10), 1
    )
    took = time.monotonic() - began
    same("events", [e.get("type") for e in events], ["DELETED"])
    assert took > EVENT_TTL - 0.5, f"expired after {took:.1f} s of {EVENT_TTL}"
    kube.api("GET", NS + "/events/e", want=[404])


@check
def status_reports_size(kube: ControlPlane):
    """For each scrape the apiserver asks one random member, which may be the killed one."""
    sizes = (kube.metric("apiserver_storage_size_bytes") for _ in range(8))
    assert any(size > 0 for size in sizes), "no dbSize from Maintenance.Status"


@check
def controller_manager_leads(kube: ControlPlane):
    kube.start(
        "kube-controller-manager",
        """--kubeconfig=config --secure-port=0 --bind-address=127.0.0.1
        --controllers=deployment,replicaset,garbagecollector,namespace,serviceaccount
        --kube-api-qps=200 --kube-api-burst=400""",
    )
    path = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"
    kube.wait("its lease", lambda: not kube.gone(path))
    first = rv(kube.api("GET", path))
    kube.wait("a renewal", lambda: rv(kube.api("GET", path)) > first)
    kube.wait("a service account", lambda: not kube.gone(NS + "/serviceaccounts/default"))


@check
def deployment_replicaset_pods(kube: ControlPlane):
    kube.kubectl(
        "create", "deployment", "web", "--image=none", "--replicas=3"
    )  # no node: nothing is pulled
    kube.wait("3 pods", lambda: len(kube.items(NS + "/pods")) == 3)
    for count in (40, 10):
        kube.kubectl("scale", "deployment", "web", f"--replicas={count}")
        kube.wait(
            f"{count} pods",
            lambda count=count: (
                len(kube.items(NS + "/pods")) == count
                and kube.api("GET", APPS + "/deployments/web")["status"].get("replicas") == count
            ),
        )
    same(
        "owners",
        {pod["metadata"]["ownerReferences"][0]["uid"] for pod in kube.items(NS + "/pods")},
        {one["metadata"]["uid"] for one in kube.items(APPS + "/replicasets")},
    )


@check
def garbage_collection(kube: ControlPlane):
    assert kube.items(NS + "/pods"), "no pods to collect"
    kube.api("DELETE", APPS + "/deployments/web", {"propagationPolicy": "Background"})
    kube.wait(
        "collection", lambda: not kube.items(NS + "/pods") and not kube.items(APPS + "/replicasets")
    )


@check
def namespace_deletion(kube: ControlPlane):
    path = "/api/v1/namespaces/t2"  # its keys lie next to those of t
    before = brief(kube.items(DIRECT))
    kube.kubectl("create", "namespace", "t2")
    for i in range(20):
        kube.api("POST", path + ("/secrets", "/configmaps")[i % 2], resource(f"x{i}"))
    kube.api("DELETE", path)
    kube.wait("deletion", lambda: kube.gone(path))
    same("left", kube.items(path + "/secrets") + kube.items(path + "/configmaps"), [])
    same("the other namespace", brief(kube.items(DIRECT)), before)


@check
def apiserver_restart(kube: ControlPlane):
    kube.stop("kube-controller-manager")
    before = [brief(kube.items(path)) for path in BOTH]
    kube.stop("kube-apiserver")
    kube.start_apiserver("3s")
    kube.wait("the cache", lambda: kube.call("GET", CACHED)[0] == 200)
    same("objects", [brief(kube.items(path)) for path in BOTH], before)
    assert rv(kube.api("POST", CACHED, resource("after"))) > max(
        x[1] for listed in before for x in listed
    ), "revision went back"


@check
def gone_410_after_compaction(kube: ControlPlane):
    kube.api("POST", DIRECT, resource("old"))
    page = kube.api("GET", DIRECT + "?limit=1")
    for i in (1, 2, 3):
        kube.api("PATCH", DIRECT + "/old", data(i))
    before = brief(kube.items(DIRECT))
    for path in (DIRECT, CACHED):  # the cache learns of it by watching compact_rev_key
        exact = f"{path}?resourceVersion={rv(page) + 1}&resourceVersionMatch=Exact"
        kube.wait("410 of " + path, lambda exact=exact: kube.call("GET", exact)[0] == 410)
    kube.api("GET", f"{DIRECT}?limit=1&continue={quote(page['metadata']['continue'])}", want=[410])
    same(
        "watch",
        [(e.get("type"), e["object"].get("code")) for e in take(kube.watch(DIRECT, rv(page)), 1)],
        [("ERROR", 410)],
    )
    same("objects", brief(kube.items(DIRECT)), before)
