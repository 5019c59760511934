"""Runs one pod as a kubelet does: its volumes, containers, probes, restarts and graceful end."""

import base64
import ctypes
import hashlib
import http.client
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from containers import GATEWAY, Container

TICK = 0.2
RESTART_DELAY = 3


def command_and_environment(container, metadata, more=None):
    environment = dict(more or {})

    def expand(text):
        return re.sub(r"\$\((\w+)\)", lambda found: environment.get(found[1], found[0]), text)

    for it in container.get("env", []):
        field = it.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
        environment[it["name"]] = metadata[field.split(".")[1]] if field else expand(it.get("value", ""))
    return [expand(word) for word in container["command"] + container.get("args", [])], environment


def new_volume(path, group):
    if not path.exists():
        (path / "lost+found").mkdir(0o700, parents=True)
        os.chown(path, 0, group)
        path.chmod(0o2775)
    return path


def contents(thing):
    """The files of a Secret or a ConfigMap."""
    decode = base64.b64decode if thing["kind"] == "Secret" else str.encode
    return {name: decode(value) for name, value in thing.get("data", {}).items()}


def project(directory, files, mode, group):
    """Replaces all files at once, through the same links as Kubernetes."""
    directory.mkdir(exist_ok=True)
    version = Path(tempfile.mkdtemp(prefix="..", dir=directory))
    version.chmod(0o755)
    for name, data in files.items():
        (version / name).write_bytes(data)
        os.chown(version / name, 0, group)
        (version / name).chmod(mode)
    (directory / "..new").symlink_to(version.name)
    (directory / "..new").replace(directory / "..data")
    for name in {path.name for path in directory.glob("[!.]*")} ^ files.keys():
        (directory / name).symlink_to(f"..data/{name}") if name in files else (directory / name).unlink()


class Missing(Exception):
    """Something that the pod needs does not exist yet."""


class Deleted(Exception):
    pass


class Pod(threading.Thread):
    stop_signal = signal.SIGTERM

    def __init__(self, kubelet, pod):
        super().__init__(daemon=True)
        self.kubelet, self.kube = kubelet, kubelet.kube
        self.metadata, self.spec = pod["metadata"], pod["spec"]
        self.space = f"/api/v1/namespaces/{self.metadata['namespace']}"
        self.path = f"{self.space}/pods/{self.metadata['name']}"
        self.host = f"pod-{self.metadata['uid'][:8]}"
        self.directory = kubelet.directory / "{namespace}.{name}.{uid:.8}".format(**self.metadata)
        self.group = self.spec["securityContext"].get("fsGroup", 0)
        self.is_deleted, self.is_ready = threading.Event(), False
        self.volumes, self.projected, self.statuses, self.reported = {}, {}, {}, None
        self.container = self.definition = None

    def run(self):
        self.directory.mkdir()
        node = {"metadata": self.metadata, "target": {"name": self.kubelet.name}}
        self.kube.call("POST", f"{self.path}/binding", node)
        self.address = self.kubelet.engine.connect(self.host)
        try:
            self.mount()
            definitions = [*self.spec.get("initContainers", []), *self.spec["containers"]]
            self.report("Succeeded" if all(map(self.run_container, definitions)) else "Failed")
        except Deleted:
            self.terminate()
        self.kubelet.engine.disconnect(self.host)
        self.is_deleted.wait()
        self.kube.call("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})

    def pause(self, seconds):
        if self.is_deleted.wait(seconds):
            raise Deleted

    def get(self, kind, name, is_optional=False):
        status, thing = self.kube.call("GET", f"{self.space}/{kind}/{name}")
        if status == 404 and is_optional:
            return {"kind": kind}
        if status != 200 or (kind == "persistentvolumeclaims" and "deletionTimestamp" in thing["metadata"]):
            raise Missing(f"{kind}/{name}")
        return thing

    def mount(self):
        while True:
            try:
                self.volumes = {it["name"]: self.volume(it) for it in self.spec["volumes"]}
                return
            except Missing as missing:
                self.report("Pending", f"waiting for {missing}")
                self.pause(1)

    def volume(self, volume):
        path = self.directory / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            uid = self.get("persistentvolumeclaims", claim["claimName"])["metadata"]["uid"]
            return new_volume(self.kubelet.directory / f"claim-{uid}", self.group)
        if "emptyDir" in volume:
            return new_volume(path, self.group)
        if "projected" in volume:
            request = f"{self.space}/serviceaccounts/{self.spec['serviceAccountName']}/token"
            token = self.kube.api("POST", request, {"spec": {}})["status"]["token"]
            files = {"token": token.encode(), "ca.crt": (self.kube.directory / "cert").read_bytes()}
            project(path, files, 0o640, self.group)
        else:
            self.refresh(volume)
        return path

    def refresh(self, volume):
        if source := volume.get("secret"):
            files = contents(self.get("secrets", source["secretName"], source.get("optional")))
        elif source := volume.get("configMap"):
            files = contents(self.get("configmaps", source["name"], source.get("optional")))
        if source and self.projected.get(volume["name"]) != files:
            self.projected[volume["name"]] = files
            project(self.directory / volume["name"], files, source["defaultMode"], self.group)

    def create(self, definition):
        variables = {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": str(self.kube.port)}
        for source in definition.get("envFrom", []):
            secret = contents(self.get("secrets", source["secretRef"]["name"]))
            variables |= {name: value.decode() for name, value in secret.items()}
        command, environment = command_and_environment(definition, self.metadata, variables)
        mounts = {it["mountPath"]: self.volumes[it["name"]] for it in definition["volumeMounts"]}
        mounts["/etc/resolv.conf"] = self.directory / "resolv.conf"
        search = f"{self.metadata['namespace']}.svc.cluster.local svc.cluster.local cluster.local"
        mounts["/etc/resolv.conf"].write_text(f"nameserver {GATEWAY}\nsearch {search}\noptions ndots:5\n")
        user = "{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        image = self.kubelet.images[definition["image"]]
        return Container(self.kubelet.engine, image, self.host, command, environment, mounts, user, has_tmp=False)

    def log(self, container):
        return self.directory / f"{container}.log"

    def run_container(self, definition):
        """Returns whether it has succeeded, unless it is restarted for ever."""
        is_init = definition not in self.spec["containers"]
        name, self.definition = definition["name"], definition
        status = {"name": name, "image": definition["image"], "imageID": "", "restartCount": 0}
        self.statuses[name] = status
        while definition["image"] not in self.kubelet.images or self.metadata["name"] in self.held():
            self.set_state(status, {"waiting": {"reason": "ImagePullBackOff"}}, "Pending")
            self.pause(TICK)
        while True:
            self.container = self.create(definition)
            self.container.start(self.log(name))
            self.set_state(status, {"running": {}})
            code = self.supervise(status, is_init)
            if self.spec["restartPolicy"] == "Never" or (is_init and code == 0):
                self.set_state(status, {"terminated": {"exitCode": code}})
                return code == 0
            self.set_state(status, {"waiting": {"reason": "CrashLoopBackOff"}})
            self.pause(RESTART_DELAY)
            status["restartCount"] += 1

    def held(self):
        return self.kubelet.held.get(self.metadata["namespace"], ())

    def supervise(self, status, is_init):
        """Probes the container until it exits, and returns its exit code."""
        delay = self.definition.get("livenessProbe", {}).get("initialDelaySeconds", 0)
        due, failures = {"liveness": time.monotonic() + delay}, {}
        while (code := self.container.process.poll()) is None:
            for kind in ("readiness", "liveness") if status["started"] else ("startup",):
                probe = self.definition.get(f"{kind}Probe")
                if not probe or time.monotonic() < due.get(kind, 0):
                    continue
                due[kind] = time.monotonic() + probe["periodSeconds"]
                failures[kind] = 0 if self.passes(probe) else failures.get(kind, 0) + 1
                has_failed = failures[kind] >= probe["failureThreshold"]
                if kind == "readiness":
                    self.is_ready = status["ready"] = not failures[kind] or (self.is_ready and not has_failed)
                elif has_failed:
                    self.container.stop(signal.SIGKILL)
                elif not failures[kind]:
                    status["started"] = True
            if not is_init and not {"startupProbe", "readinessProbe"} & self.definition.keys():
                self.is_ready = status["ready"] = status["started"] = True
            if time.monotonic() >= due.get("volumes", 0):
                due["volumes"] = time.monotonic() + 3
                self.refresh_volumes()
            self.report("Running")
            self.pause(TICK)
        return code

    def refresh_volumes(self):
        try:
            for volume in self.spec["volumes"]:
                self.refresh(volume)
        except Missing:
            # A running pod keeps the files that it has.
            pass

    def passes(self, probe):
        if "exec" in probe:
            return self.container.execute(*probe["exec"]["command"]).returncode == 0
        request = probe["httpGet"]
        host = request.get("host") or self.address
        (port,) = [it["containerPort"] for it in self.definition["ports"] if it["name"] == request["port"]]
        connection = http.client.HTTPConnection(host, port, timeout=probe["timeoutSeconds"])
        if request["scheme"] == "HTTPS":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection = http.client.HTTPSConnection(host, port, timeout=connection.timeout, context=context)
        try:
            connection.request("GET", request["path"])
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def terminate(self):
        if self.container and self.container.process.poll() is None:
            if hook := self.definition.get("lifecycle", {}).get("preStop"):
                self.container.execute(*hook["exec"]["command"])
            try:
                self.container.stop(self.stop_signal, self.spec["terminationGracePeriodSeconds"])
            except subprocess.TimeoutExpired:
                self.kubelet.killed.append(self.metadata["name"])
                self.container.stop(signal.SIGKILL)
        self.is_ready = False
        self.report("Failed")
        shutil.rmtree(self.directory / "tmp", ignore_errors=True)

    def set_state(self, status, state, phase="Running"):
        self.is_ready = False
        status.update(state=state, ready=False, started=False)
        self.report(phase)

    def report(self, phase, message=""):
        ready = {"type": "Ready", "status": str(self.is_ready), "message": message}
        status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": [ready]}
        for kind, field in (("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")):
            names = [it["name"] for it in self.spec.get(kind, [])]
            status[field] = [dict(self.statuses[name]) for name in names if name in self.statuses]
        if status != self.reported:
            self.reported = status
            patch = {"metadata": {"uid": self.metadata["uid"]}, "status": status}
            self.kube.api("PATCH", f"{self.path}/status", patch, want=(200, 404, 409))


class StaticPod(Pod):
    """A pod from a file. It has its node's network, and the API server gets only its mirror."""

    def __init__(self, kubelet, manifest):
        metadata = manifest["metadata"] | {"name": f"{manifest['metadata']['name']}-{kubelet.name}"}
        spec = {"restartPolicy": "Always", "terminationGracePeriodSeconds": 30, "nodeName": kubelet.name} | manifest["spec"]
        super().__init__(kubelet, {"metadata": metadata | {"uid": os.urandom(4).hex()}, "spec": spec})
        digest = hashlib.sha256(json.dumps(manifest).encode()).hexdigest()
        marks = {f"kubernetes.io/config.{it}": digest for it in ("hash", "mirror")}
        metadata["annotations"] = metadata.get("annotations", {}) | marks
        self.manifest = manifest
        self.mirror = {"metadata": metadata, "spec": spec}
        (self.definition,) = spec["containers"]

    def run(self):
        self.directory.mkdir(parents=True)
        # The probes ask the node's loopback address.
        with open(f"/run/netns/{self.kubelet.name}") as network:
            assert ctypes.CDLL(None).setns(network.fileno(), 0) == 0
        try:
            self.mount()
            self.run_container(self.definition)
        except Deleted:
            self.terminate()

    def volume(self, volume):
        path = self.kubelet.root / volume["hostPath"]["path"][1:]
        if volume["hostPath"]["type"] == "DirectoryOrCreate":
            path.mkdir(parents=True, exist_ok=True)
        return path

    def create(self, definition):
        mounts = definition["volumeMounts"]
        return Container(
            self.kubelet.engine, self.kubelet.images[definition["image"]], self.kubelet.name,
            *command_and_environment(definition, self.metadata),
            {it["mountPath"]: self.volumes[it["name"]] for it in mounts},
            read_only=tuple(it["mountPath"] for it in mounts if it.get("readOnly")),
        )  # fmt: skip

    def supervise(self, status, is_init):
        code = super().supervise(status, is_init)
        self.kubelet.crashes.append(f"{self.metadata['name']} exited with {code}")
        return code

    def report(self, phase, message=""):
        """It says that the pod runs even without an image, which spares a node its scheduler."""
        if not self.reported and not self.is_deleted.is_set():
            self.reported = (
                self.kube.status("DELETE", f"{self.path}?gracePeriodSeconds=0") in (200, 404)
                and self.kube.status("POST", f"{self.space}/pods", self.mirror) == 201
                and self.kube.status("PATCH", f"{self.path}/status", {"status": {"phase": "Running"}}) == 200
            )
