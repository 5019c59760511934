"""Runs kubeadm's phases on three control-plane nodes whose etcd is gryadka-etcd.

Each node has its own network and root directory, and runs its own member and API server. There is
no container runtime, so the stand-in for the kubelet runs the pods. A client creates objects
through all API servers meanwhile, and every member must have each one that was acknowledged.
"""

import base64
import functools
import http.client
import itertools
import json
import os
import shutil
import ssl
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import yaml
from containers import GATEWAY, Engine, Image
from harness import b64, figure, say, wait_for, workspace
from kubelet import StaticPods

ENDPOINT = "control-plane"
SOCKET = "unix:///none.sock"
OBJECTS = "/api/v1/namespaces/default/configmaps"
PREFIX = "/registry/configmaps/default/"
SYSTEM = [it for it in ("/bin", "/lib", "/lib64", "/usr/bin", "/usr/lib") if os.path.exists(it)]
NO_RESPONSE = (OSError, http.client.HTTPException)
# Parsing all manifests at every poll would keep a core busy.
parse_manifest = functools.cache(yaml.safe_load)


def run(line):
    return subprocess.check_output(line.split(), text=True).strip()


def call(address, port, tls, method, path, body=None):
    """Returns the status and the JSON response. The status is 0 if there is no response."""
    connection = http.client.HTTPSConnection(address, port, context=tls, timeout=5)
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    try:
        connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": kind})
        response = connection.getresponse()
        text = response.read()
        return response.status, json.loads(text) if text.startswith(b"{") else {}
    except NO_RESPONSE:
        return 0, {}
    finally:
        connection.close()


@contextmanager
def repeating(action):
    """Repeats an action in the background, and raises its exception at the end."""
    done = threading.Event()

    def loop():
        while not done.wait(0.2):
            action()

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(loop)
        try:
            yield
        finally:
            done.set()
            result.result()


def image_of(files, server, kube_bin):
    """It has both servers, and this machine's libraries."""
    (files / "opt").mkdir(parents=True)
    # All nodes share this machine's cores, and API servers that start must not starve the members.
    (files / "opt/kube-apiserver").write_text('#!/bin/sh\nexec nice /kube/kube-apiserver "$@"\n')
    (files / "opt/kube-apiserver").chmod(0o755)
    borrowed = {"/opt/etcd": server, "/kube": kube_bin} | {it: Path(it) for it in SYSTEM}
    return Image(files, {"Env": ["PATH=/opt:/usr/bin"], "User": "0:0", "WorkingDir": "/"}, borrowed)


class Node:
    def __init__(self, cluster, number):
        self.cluster, self.name = cluster, f"cp{number}"
        self.address = cluster.engine.connect(self.name)
        self.root = cluster.directory / self.name
        self.kubelet = StaticPods(self.root, cluster, cluster.engine, cluster.images)
        self.write("var/lib/kubelet/instance-config.yaml", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": SOCKET,
        })
        # kubeadm looks for the interface of the default route.
        run(f"ip -n {self.name} route add default via {GATEWAY}")

    def write(self, path, *documents):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(yaml.safe_dump_all(documents))

    def manifests(self):
        found = {}
        for file in (self.root / "etc/kubernetes/manifests").glob("*.yaml"):
            # kubeadm may be moving or writing the file.
            with suppress(FileNotFoundError):
                if manifest := parse_manifest(file.read_text()):
                    found[file.stem] = manifest
        return found

    def kubeadm(self, arguments):
        """Runs it in this node's network. Of the machine it sees only programs and libraries."""
        cluster = self.cluster
        line = f"""ip netns exec {self.name} bwrap --unshare-uts --hostname {self.name} --clearenv
            --setenv PATH /usr/bin:/bin --chdir / --bind {self.root} / --dev /dev --proc /proc --tmpfs /tmp
            --ro-bind {cluster.engine.hosts} /etc/hosts --ro-bind {cluster.patches} /patches""".split()
        for path, source in cluster.image.borrowed.items():
            line += ["--ro-bind", source, path]
        line += ["/kube/kubeadm", *arguments.split()]
        done = subprocess.run(
            line, check=False, text=True, timeout=400,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )
        with (cluster.directory / f"{self.name}-kubeadm.log").open("a") as log:
            log.write(f"$ kubeadm {arguments}\n{done.stdout}")
        assert done.returncode == 0, f"{self.name}: kubeadm {arguments}\n{done.stdout}"
        return done.stdout

    def configuration(self, kind, **fields):
        return {
            "apiVersion": "kubeadm.k8s.io/v1beta4",
            "kind": kind,
            "nodeRegistration": {"name": self.name, "criSocket": SOCKET},
            "patches": {"directory": "/patches"},
            **fields,
        }

    def api(self, method, path, body=None):
        return call(self.address, 6443, self.cluster.api_tls, method, path, body)

    def etcd(self, path, **body):
        """Returns the member's response, or None if the request fails."""
        status, response = call(self.address, 2379, self.cluster.etcd_tls, "POST", f"/v3/{path}", body)
        return response if status == 200 else None

    def identity(self):
        header = wait_for(f"the status of {self.name}", lambda: self.etcd("maintenance/status"))["header"]
        return header["cluster_id"], header["member_id"]

    def stored_objects(self):
        """A serializable read shows what this member itself holds."""
        first, end = b64(PREFIX.encode()), b64(PREFIX[:-1].encode() + b"0")
        response = self.etcd("kv/range", key=first, range_end=end, keys_only=True, serializable=True) or {}
        return {base64.b64decode(it["key"]).decode().removeprefix(PREFIX) for it in response.get("kvs", [])}

    def wait_until_ready(self):
        wait_for(f"the API server of {self.name}", lambda: self.api("GET", "/readyz")[0] == 200, 0.5)
        wait_for(f"the mirror pods of {self.name}", self.kubelet.is_settled)

    def register(self):
        # kubeadm waits for this label before it marks a node.
        node = {"metadata": {"name": self.name, "labels": {"kubernetes.io/hostname": self.name}}}
        wait_for(f"the node {self.name}", lambda: self.cluster.status("POST", "/api/v1/nodes", node) in (201, 409))


class Kubernetes:
    def __init__(self, directory, server, kube_bin, patches):
        self.directory = directory
        self.release = run(f"{kube_bin}/kubeadm version -o short")
        self.patches = shutil.copytree(patches, directory / "patches")
        (container,) = yaml.safe_load((patches / "etcd.yaml").read_text())["spec"]["containers"]
        self.etcd_image = container["image"]
        self.image = image_of(directory / "image", server, kube_bin)
        # kubeadm needs only the mirror pods of the scheduler and the controller manager.
        apiserver = f"localhost/kube-apiserver:{self.release.replace('+', '_')}"
        self.images = dict.fromkeys([self.etcd_image, apiserver], self.image)
        self.engine = Engine(directory)
        self.nodes = [Node(self, number) for number in (1, 2, 3)]
        self.route_to(self.nodes[0])
        self.api_tls = self.etcd_tls = self.id = None
        self.acknowledged, self.numbers = [], itertools.count()

    def route_to(self, node):
        """Takes the place of a load balancer, which sends kubeadm to an API server that is ready."""
        self.engine.hosts.write_text(f"127.0.0.1 localhost\n{node.address} {ENDPOINT}\n")

    def status(self, method, path, body=None):
        """Returns the status from the first API server that serves."""
        for node in self.nodes:
            status, _ = node.api(method, path, body)
            if 0 < status < 500:
                return status
        return 0

    def create_object(self, node):
        name = f"object-{next(self.numbers)}"
        status, _ = node.api("POST", OBJECTS, {"metadata": {"name": name}, "data": {"name": name}})
        if status == 201:
            self.acknowledged.append(name)
        return status == 201

    def read_credentials(self, node):
        pki = node.root / "etc/kubernetes/pki"
        self.etcd_tls = ssl.create_default_context(cafile=pki / "etcd/ca.crt")
        self.etcd_tls.load_cert_chain(pki / "apiserver-etcd-client.crt", pki / "apiserver-etcd-client.key")
        user = yaml.safe_load((pki.parent / "super-admin.conf").read_text())["users"][0]["user"]
        pem = self.directory / "admin.pem"
        pem.write_bytes(b"".join(base64.b64decode(user[f"client-{it}-data"]) for it in ("certificate", "key")))
        self.api_tls = ssl.create_default_context(cafile=pki / "ca.crt")
        self.api_tls.load_cert_chain(pem)

    def verify(self, what, nodes=None):
        """These nodes are the voters of the original cluster, and each has every acknowledged object."""
        nodes = nodes or self.nodes
        for node in nodes:
            node.wait_until_ready()
            wait_for(f"a write through {node.name}", lambda node=node: self.create_object(node))
        expected = set(self.acknowledged)
        for node in nodes:
            assert node.identity()[0] == self.id, f"{node.name} is in another cluster"
            members = node.etcd("cluster/member/list")["members"]
            roles = sorted((it.get("name"), it.get("isLearner", False)) for it in members)
            assert roles == [(it.name, False) for it in nodes], members
            wait_for(f"all objects in {node.name}'s store", lambda node=node: expected <= node.stored_objects())
            status, listed = node.api("GET", OBJECTS)
            assert status == 200, listed
            missing = expected - {it["data"]["name"] for it in listed["items"]}
            assert not missing, f"the API server of {node.name} lacks {sorted(missing)}"
        # An API server may exit while its member is away, but a member has no reason to.
        crashes = [it for node in self.nodes for it in node.kubelet.crashes if it.startswith("etcd")]
        assert not crashes, crashes
        say(f"PASS {what} ({len(expected)} objects)")


def init(cluster, node):
    node.write(
        "init.yaml",
        node.configuration("InitConfiguration", localAPIEndpoint={"advertiseAddress": node.address}),
        {
            "apiVersion": "kubeadm.k8s.io/v1beta4",
            "kind": "ClusterConfiguration",
            "kubernetesVersion": cluster.release,
            "imageRepository": "localhost",
            "controlPlaneEndpoint": f"{ENDPOINT}:6443",
        },
    )
    for phase in ("certs all", "kubeconfig all"):
        node.kubeadm(f"init phase {phase} --config /init.yaml")
    cluster.read_credentials(node)
    for phase in ("etcd local", "control-plane all"):
        node.kubeadm(f"init phase {phase} --config /init.yaml")
    node.wait_until_ready()
    node.register()
    for phase in ("upload-config all", "bootstrap-token", "mark-control-plane"):
        node.kubeadm(f"init phase {phase} --config /init.yaml")
    cluster.id = node.identity()[0]


def join(node, sponsor):
    # These are the files that kubeadm's manual distribution of certificates copies.
    shared = [f"pki/{ca}.{kind}" for ca in ("ca", "front-proxy-ca", "etcd/ca") for kind in ("crt", "key")]
    (node.root / "etc/kubernetes/pki/etcd").mkdir(parents=True)
    for file in (*shared, "pki/sa.key", "pki/sa.pub"):
        shutil.copy(sponsor.root / "etc/kubernetes" / file, node.root / "etc/kubernetes" / file)
    # Discovery by token and the kubelet's TLS bootstrap would need the controller manager.
    shutil.copy(sponsor.root / "etc/kubernetes/admin.conf", node.root / "discovery.conf")
    node.write("join.yaml", node.configuration(
        "JoinConfiguration",
        discovery={"file": {"kubeConfigPath": "/discovery.conf"}},
        controlPlane={"localAPIEndpoint": {"advertiseAddress": node.address}},
    ))
    node.kubeadm("join phase control-plane-prepare all --config /join.yaml")
    node.kubeadm(f"""init phase kubeconfig kubelet --node-name {node.name}
        --control-plane-endpoint {ENDPOINT}:6443 --kubernetes-version {node.cluster.release}""")
    node.register()
    # With kubeadm 1.34's default feature gates, this phase replaces `control-plane-join etcd`.
    said = node.kubeadm("join phase etcd-join --config /join.yaml")
    assert "Announced new etcd member" in said, said
    node.kubeadm("join phase control-plane-join all --config /join.yaml")
    node.wait_until_ready()
    assert node.kubelet.pods["etcd"].definition["image"] == node.cluster.etcd_image


def reset(node):
    node.kubeadm("reset phase remove-etcd-member")
    # The phase that cleans up the node needs a container runtime.
    with node.kubelet.powered_off():
        shutil.rmtree(node.root / "etc/kubernetes")
    left = list((node.root / "var/lib/etcd").iterdir())
    assert not left, f"kubeadm join would reject a data directory that holds {left}"


def upgrade(cluster):
    old = cluster.etcd_image
    stem, _, number = old.rpartition(".")
    new = f"{stem}.{int(number) + 1}"
    cluster.etcd_image = new
    cluster.images[new] = cluster.image
    patch = cluster.patches / "etcd.yaml"
    patch.write_text(patch.read_text().replace(old, new))
    for node in cluster.nodes:
        before, identity = node.kubelet.pods["etcd"].container, node.identity()
        if node is cluster.nodes[0]:
            config = {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "UpgradeConfiguration"}
            settings = {"kubernetesVersion": cluster.release, "patches": {"directory": "/patches"}}
            node.write("upgrade.yaml", config | {"apply": settings})
            said = node.kubeadm("upgrade apply phase control-plane --config /upgrade.yaml")
        else:
            said = node.kubeadm("upgrade node phase control-plane --patches /patches")
        # kubeadm also exits with 0 when it skips etcd.
        assert 'Component "etcd" upgraded successfully' in said, said
        assert before.process.returncode == 0, f"the old member exited with {before.process.returncode}"
        assert node.kubelet.pods["etcd"].definition["image"] == new
        assert node.identity() == identity
        node.wait_until_ready()
    return new


def lose_data(node):
    """The node comes back with its manifests and certificates, and with an empty data directory."""
    identity, command = node.identity(), node.kubelet.pods["etcd"].definition["command"]
    # With these flags and no data, etcd would found a cluster of one.
    assert f"--initial-cluster={node.name}=https://{node.address}:2380" in command, command
    assert "--initial-cluster-state=existing" not in command, command
    with node.kubelet.powered_off():
        shutil.rmtree(node.root / "var/lib/etcd")
        # The others must go on serving, and still be calling this member after a long absence.
        acknowledged = node.cluster.acknowledged
        goal = len(acknowledged) + 200
        wait_for(f"writes without {node.name}", lambda: len(acknowledged) >= goal)
        expected = set(acknowledged)
    started = time.monotonic()

    def has_returned():
        # A member reports no cluster ID until it has joined or founded a cluster.
        found = (node.etcd("maintenance/status") or {}).get("header", {}).get("cluster_id")
        assert found in (None, identity[0]), f"{node.name} founded a second cluster"
        return expected <= node.stored_objects()

    wait_for(f"the repair of {node.name}", has_returned)
    figure(f"seconds until {node.name} has its data again", time.monotonic() - started)
    assert node.identity() == identity

    def votes():
        members = (node.etcd("cluster/member/list") or {}).get("members")
        return members and not any(it.get("isLearner") for it in members)

    wait_for(f"the vote of {node.name}", votes)


def main():
    with workspace() as directory, ExitStack() as stack:
        cluster = Kubernetes(directory, *map(Path, sys.argv[1:]))
        first, second, third = cluster.nodes
        for node in cluster.nodes:
            stack.callback(node.kubelet.kill_pods)
            stack.enter_context(repeating(lambda node=node: node.kubelet.sync(node.manifests)))
        init(cluster, first)
        for node in cluster.nodes:
            stack.enter_context(repeating(lambda node=node: cluster.create_object(node)))
        cluster.verify("init", [first])
        join(second, first)
        join(third, first)
        cluster.verify("join")
        cluster.verify(f"upgrade to {upgrade(cluster)}")

        lose_data(first)
        cluster.verify("the first node repairs itself")
        reset(third)
        cluster.verify("reset after the repair", [first, second])
        join(third, first)
        cluster.verify("join after the repair")
        cluster.verify(f"upgrade to {upgrade(cluster)} after the repair")

        # An upgrade rewrites the manifest of a joined node, which then lists only itself too.
        lose_data(second)
        cluster.verify("an upgraded node repairs itself")
        cluster.route_to(second)
        reset(first)
        cluster.verify("reset of the first node", [second, third])
        join(first, second)
        cluster.verify("the first node joins again")


if __name__ == "__main__":
    main()
