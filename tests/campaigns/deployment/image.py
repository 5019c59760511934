"""Runs the commands and settings of the plain StatefulSet in containers of the image."""

import json
import re
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import yaml
from cluster import etcd_program
from containers import Container, Engine, Image, run
from harness import say, wait_for, workspace
from kube_control_plane import ControlPlane
from pods import command_and_environment, new_volume

DATA = "/var/lib/gryadka"


def output(line, *more):
    return run(line, *more, stdout=subprocess.PIPE).stdout.strip()


def etcdctl(host, line):
    return output(f"{etcd_program('etcdctl')} --endpoints={host}:2379 {line}")


class Pod(Container):
    @classmethod
    def of(cls, engine, image, host, spec, metadata, volumes):
        (container,) = spec["containers"]
        command, environment = command_and_environment(container, metadata)
        mounts = {it["mountPath"]: volumes[it["name"]] for it in container["volumeMounts"]}
        security = container["securityContext"]
        pod = cls(engine, image, host, command, environment, mounts)
        if "runAsUser" in security:
            pod.user = f"{security['runAsUser']}:{security['runAsGroup']}"
        pod.has_tmp = not security.get("readOnlyRootFilesystem")
        pod.spec = container
        return pod

    def passes(self, probe):
        request = self.spec[f"{probe}Probe"]["httpGet"]
        ports = {it["name"]: it["containerPort"] for it in self.spec.get("ports", [])}
        port = ports.get(request["port"], request["port"])
        url = f"http://{self.name}:{port}{request['path']}"
        line = f"curl -sfo/dev/null -m5 --noproxy * {url}"
        return subprocess.run(line.split(), check=False).returncode == 0

    def wait_for(self, *probes):
        for probe in probes:
            wait_for(f"the {probe} probe of {self.name}", lambda probe=probe: self.passes(probe))


def control_plane(directory, kube_bin, urls):
    store = SimpleNamespace(directory=directory, base_port=20000, urls=urls, mutual_tls=False)
    return closing(ControlPlane(store, kube_bin, None))


def statefulset(engine, image, configs, kube_bin):
    """The API server that validates the manifest keeps its data in the manifest's pods."""
    path = configs / "statefulset.yaml"
    (spec,) = [it["spec"] for it in yaml.safe_load_all(path.read_text()) if it["kind"] == "StatefulSet"]
    template, pods = spec["template"]["spec"], []
    group = template["securityContext"]["fsGroup"]
    for name in (f"gryadka-{n}" for n in range(spec["replicas"])):
        host, volume = f"{name}.{spec['serviceName']}.t.svc", engine.directory / name
        engine.connect(host)
        volumes = {"data": new_volume(volume, group), "tmp": new_volume(engine.directory / f"{name}-tmp", group)}
        pods.append(Pod.of(engine, image, host, template, {"name": name, "namespace": "t"}, volumes))
    # Alone it must be alive, or it would be restarted while it waits for the others.
    assert not pods[0].is_healthy(), "the image's health check passes without a server"
    pods[0].start()
    pods[0].wait_for("startup", "liveness")
    assert not pods[0].passes("readiness")
    for pod in pods[1:]:
        pod.start()
    for pod in pods:
        pod.wait_for("readiness")
    urls = [f"http://{pod.name}:2379" for pod in pods]
    with control_plane(engine.directory, kube_bin, urls) as kube:
        kube.start_apiserver("5m")
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        kube.api("POST", "/api/v1/namespaces", {"metadata": {"name": "t", "labels": labels}})
        # Most of a StatefulSet's fields cannot be changed.
        for manifest in (configs / "previous-statefulset.yaml", path):
            say(kube.kubectl("apply", "--validate=strict", "--warnings-as-errors", "-f", manifest).strip())
        for pod in pods:
            assert pod.stop() == 0
            shutil.rmtree(pod.mounts[DATA])
            new_volume(pod.mounts[DATA], group)
            pod.start()
            pod.wait_for("startup", "readiness")
    saved = pods[0].execute("sh", "-c", "gryadkactl backup --endpoints 127.0.0.1:2379 - | gryadkactl backup --verify -")
    assert saved.returncode == 0, saved
    assert etcdctl(pods[0].name, "get --keys-only /registry/statefulsets/t/gryadka")
    assert [pod.stop() for pod in pods] == [0] * 3


def main():
    images, configs, kube_bin = map(Path, sys.argv[1:])
    with workspace() as directory:
        engine, image = Engine(directory), Image.load(images / "current.json")
        assert re.fullmatch(r"[1-9]\d*:\d+", image.config["User"]), json.dumps(image.config)
        statefulset(engine, image, configs, kube_bin)
        say("PASS statefulset.yaml")


if __name__ == "__main__":
    main()
