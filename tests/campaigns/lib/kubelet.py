"""Stands in for the scheduler, the kubelet, the volume provisioner and the cluster's DNS.

Services have no addresses of their own here: their names resolve to their ready endpoints, which
the real controller manager maintains. Pods come from the API server, or from a node's manifests.
"""

import http.client
import http.server
import json
import random
import signal
import socket
import ssl
import struct
import threading
from contextlib import contextmanager, suppress

from containers import GATEWAY
from pods import Pod, StaticPod

PORT = 10250


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class PodSource:
    """What a pod needs from its node, wherever its definition comes from."""

    def __init__(self, name, kube, engine, images):
        self.name = name
        self.kube, self.engine, self.images = kube, engine, images
        self.directory = engine.directory / "pods"
        self.directory.mkdir(exist_ok=True)
        self.pods = {}
        # The names of the pods that may not start, by namespace.
        self.held = {}
        # The pods that have outlasted their grace period.
        self.killed = []


class StaticPods(PodSource):
    def __init__(self, root, kube, engine, images):
        super().__init__(root.name, kube, engine, images)
        self.root = root
        self.lock = threading.Lock()
        # The containers that exited without being told to.
        self.crashes = []

    def sync(self, read_manifests):
        """Replaces the pods whose manifests have changed."""
        with self.lock:
            manifests = read_manifests()
            for name, pod in list(self.pods.items()):
                if pod.manifest != manifests.get(name):
                    self.remove(name, signal.SIGTERM)
            for name in manifests.keys() - self.pods.keys():
                self.pods[name] = StaticPod(self, manifests[name])
                self.pods[name].start()

    def remove(self, name, how):
        pod = self.pods.pop(name)
        pod.stop_signal = how
        pod.is_deleted.set()
        pod.join()

    def is_settled(self):
        with self.lock:
            return "etcd" in self.pods and all(pod.reported for pod in self.pods.values())

    def kill_pods(self):
        for name in sorted(self.pods):
            self.remove(name, signal.SIGKILL)

    @contextmanager
    def powered_off(self):
        with self.lock:
            self.kill_pods()
            yield


class Kubelet(PodSource):
    def __init__(self, kube, engine, images):
        super().__init__("node", kube, engine, images)
        self.slices = {}
        endpoints = {"kubeletEndpoint": {"Port": PORT}}
        status = {"addresses": [{"type": "InternalIP", "address": GATEWAY}], "daemonEndpoints": endpoints}
        kube.api("POST", "/api/v1/nodes", {"metadata": {"name": self.name}, "status": status})
        in_background(self.follow, "/api/v1/pods", self.on_pod)
        in_background(self.follow, "/apis/discovery.k8s.io/v1/endpointslices", self.on_slice)
        in_background(self.serve_names)
        in_background(self.serve_logs)

    def pod(self, namespace, name):
        """The newest pod whose name begins like that."""
        pods = [it for it in list(self.pods.values()) if it.metadata["namespace"] == namespace]
        return [it for it in pods if it.metadata["name"].startswith(name)][-1]

    def follow(self, path, handle):
        version = 0
        while self.kube.running:
            for event in self.events(path, version):
                version = event["object"]["metadata"]["resourceVersion"]
                if event["type"] != "BOOKMARK":
                    handle(event["object"], event["type"] == "DELETED")

    def events(self, path, version):
        # The API server is killed at the end.
        with suppress(OSError, http.client.HTTPException):
            yield from map(json.loads, self.kube.watch(path, version, "&allowWatchBookmarks=true", 60))

    def on_pod(self, pod, is_gone):
        uid, is_deleted = pod["metadata"]["uid"], is_gone or "deletionTimestamp" in pod["metadata"]
        if uid not in self.pods and not is_deleted:
            self.pods[uid] = Pod(self, pod)
            self.pods[uid].start()
        if uid in self.pods and is_deleted:
            self.pods[uid].is_deleted.set()

    def on_slice(self, endpoints, is_gone):
        self.slices[endpoints["metadata"]["uid"]] = {**endpoints, "endpoints": []} if is_gone else endpoints

    def addresses(self, name):
        """What `[POD.]SERVICE.NAMESPACE.svc` leads to, in random order."""
        found = []
        for it in list(self.slices.values()):
            service = f"{it['metadata']['labels']['kubernetes.io/service-name']}.{it['metadata']['namespace']}.svc"
            for endpoint in it.get("endpoints") or []:
                if endpoint["conditions"]["ready"] and name in (service, f"{endpoint.get('hostname')}.{service}"):
                    found += endpoint["addresses"]
        return random.sample(found, len(found))

    def serve_names(self):
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind((GATEWAY, 53))
        while True:
            query, caller = server.recvfrom(512)
            labels, at = [], 12
            while length := query[at]:
                labels.append(query[at + 1 : at + 1 + length].decode())
                at += 1 + length
            name, suffix = ".".join(labels), ".cluster.local"
            found = self.addresses(name.removesuffix(suffix)) if name.endswith(suffix) else []
            answers = found if query[at + 1 : at + 3] == b"\0\1" else []
            header = struct.pack("!5H", 0x8580 if found else 0x8583, 1, len(answers), 0, 0)
            records = (struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(it) for it in answers)
            server.sendto(query[:2] + header + query[12 : at + 5] + b"".join(records), caller)

    def serve_logs(self):
        """For `helm test --logs`, and for the output of a hook that fails."""
        kubelet = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                namespace, pod, container = self.path.split("?")[0].split("/")[2:]
                log = kubelet.pod(namespace, pod).log(container)
                self.send_response(200)
                self.end_headers()
                self.wfile.write(log.read_bytes() if log.exists() else b"")

            def log_message(self, *_):
                pass

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.kube.directory / "cert", self.kube.directory / "key")
        server = http.server.ThreadingHTTPServer((GATEWAY, PORT), Handler)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.serve_forever()
