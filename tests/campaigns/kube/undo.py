"""Brings a deleted namespace back from an archive, as docs/etcd/undo.md describes."""

import json
import os
import subprocess
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from cluster import Cluster
from harness import figure, wait_for
from kube.checks import data, resource, rv, same
from kube_control_plane import ControlPlane

SHOP = "/api/v1/namespaces/shop"
KINDS = ("/configmaps", "/secrets")
OBJECTS = 1000
CONTROLLER_FLAGS = """--kubeconfig=config --secure-port=0 --leader-elect=false --kube-api-qps=200
    --controllers=deployment,replicaset,garbagecollector,namespace,serviceaccount"""


def contents(kube: ControlPlane) -> list[object]:
    objects = [one for kind in KINDS for one in kube.items(SHOP + kind)]
    objects += kube.items("/apis/apps/v1/namespaces/shop/deployments") + kube.items(SHOP + "/pods")
    return [(one["metadata"]["name"], one["metadata"]["uid"], one.get("data")) for one in objects]


def fill(kube: ControlPlane) -> None:
    kube.kubectl("create", "namespace", "shop")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda n: kube.api("POST", SHOP + KINDS[n % 2], resource(f"o{n}", n)), range(OBJECTS)))
    kube.kubectl("--namespace=shop", "create", "deployment", "web", "--image=none", "--replicas=3")
    kube.wait("3 pods", lambda: len(kube.items(SHOP + "/pods")) == 3)
    # It returns long before its owner, so a running garbage collector would delete it.
    uid = kube.api("GET", "/apis/apps/v1/namespaces/shop/deployments/web")["metadata"]["uid"]
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": uid}
    kube.api("PATCH", SHOP + "/secrets/o3", {"metadata": {"ownerReferences": [owner]}})


def added_names(kube: ControlPlane, events: Iterable[bytes]) -> set[str]:
    """Like an informer, it resumes the watch, which the API server ends if its reader falls behind a burst."""
    names: set[str] = set()
    while True:
        version = None
        for event in map(json.loads, events):
            same("event", event["type"], "ADDED")
            names.add(event["object"]["metadata"]["name"])
            version = rv(event["object"])
            if len(names) == OBJECTS // 2:
                return names
        if version is None:
            return names
        events = kube.watch(SHOP + "/configmaps", version, seconds=120)


def wait_for_garbage_collector(kube: ControlPlane) -> None:
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "absent", "uid": "absent"}
    kube.api("POST", SHOP + "/secrets", {"metadata": {"name": "orphan", "ownerReferences": [owner]}})
    kube.wait("the garbage collector", lambda: kube.gone(SHOP + "/secrets/orphan"))


def undo_deletion(kind: str, directory: Path, binaries: Path) -> int:
    """Returns the number of failed checks."""
    with Cluster(kind, directory) as store, closing(ControlPlane(store, binaries, None)) as kube:
        tool, archive = Path(os.environ["GRYADKA_BIN"]) / "gryadkactl", store.directory / "archive"
        variables = {"GRYADKA_ENDPOINTS": ",".join(store.urls)}

        def ctl(line: str) -> subprocess.CompletedProcess[str]:
            return subprocess.run([tool, *line.split()], env=variables, capture_output=True, text=True, check=False)

        kube.running["archive"] = subprocess.Popen([tool, "backup", "--follow", archive], env=variables)
        kube.start_apiserver("5s")
        kube.start("kube-controller-manager", CONTROLLER_FLAGS)
        fill(kube)
        before, good = contents(kube), rv(kube.api("PATCH", SHOP + "/secrets/o1", data(1)))
        kube.api("DELETE", SHOP)
        kube.wait("the deletion", lambda: kube.gone(SHOP))
        same("left", contents(kube), [])
        selection = "--deleted-only --pattern /registry/namespaces/shop --pattern /registry/*/shop/*"
        wait_for("a compaction", lambda: "has been compacted" in ctl(f"v3 revert --to {good} {selection}").stderr, 1)

        version = rv(kube.api("GET", SHOP + "/configmaps"))
        events = kube.watch(SHOP + "/configmaps", version, seconds=120)
        # The first change creates the namespace, and the second marks it as terminating.
        terminating = int(ctl(f"v3 history /registry/namespaces/shop --from {archive}").stdout.splitlines()[1].split()[0])
        kube.stop("kube-controller-manager")
        began = time.monotonic()
        reverted = ctl(f"v3 revert --from {archive} --to {terminating - 1} {selection} --yes")
        assert reverted.returncode in (0, 4), reverted
        same("config maps that a watch saw return", len(added_names(kube, events)), OBJECTS // 2)
        figure(f"{kind}: seconds to bring back a namespace with {OBJECTS} objects", time.monotonic() - began)
        kube.start("kube-controller-manager", CONTROLLER_FLAGS)
        wait_for_garbage_collector(kube)
        # The controllers have time to delete what they take for an orphan.
        time.sleep(5)
        same("phase", kube.api("GET", SHOP)["status"]["phase"], "Active")
        after = contents(kube)
        missing = [one for one in before if one not in after]
        figure(f"{kind}: objects that have not returned with their UIDs", len(missing), 0)
        kube.api("PATCH", SHOP + "/configmaps/o0", data("new"))
        return len(missing)
