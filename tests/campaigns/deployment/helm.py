"""Takes releases of the chart through the life of a cluster, and checks what their clients see."""

import json
import os
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext, suppress
from pathlib import Path
from types import SimpleNamespace

import yaml
from containers import GATEWAY, Engine, Image
from deployment.helm_client import ERRORS, PREFIX, Client, Stranger
from deployment.helm_release import NAME, Release, RenderedRelease
from harness import figure, say, wait_for, workspace
from kube_control_plane import ControlPlane
from kubelet import Kubelet

S3 = f"http://{GATEWAY}:8333"
S3_KEYS = {"AWS_ACCESS_KEY_ID": "campaign", "AWS_SECRET_ACCESS_KEY": "campaign-secret"}
S3_LOCK = threading.Lock()
CONTROLLERS = """statefulset,deployment,replicaset,job,cronjob,disruption,garbagecollector,endpointslice,serviceaccount,\
persistentvolumeclaim-protection-controller"""


class Life:
    def __init__(self, release, version):
        self.release, self.version, self.client = release, version, None

    @contextmanager
    def step(self, what, allowed_failures=0, is_outage=False):
        """Reports the requests that have failed, unless the step takes the quorum away."""
        began, failures = time.monotonic(), self.client.failures if self.client else []
        failures.clear()
        yield
        if self.client and not self.client.is_stopped.is_set():
            # A request that hangs must fail in the step in which it has begun.
            before = list(self.client.writes)
            wait_for("further writes", lambda: all(now > then + 1 for now, then in zip(self.client.writes, before, strict=True)))
        say(f"PASS {self.release.namespace}: {what} ({time.monotonic() - began:.0f} s)")
        if not is_outage:
            figure(f"{self.release.namespace}: failed requests: {what}", len(failures), allowed_failures)
            for failure in failures[:4]:
                say(f"  {failure}")

    def run(self):
        release = self.release
        if release.values == {"protocol": "raft"}:
            with self.step("install without values", is_outage=True):
                release.apply()
                release.test(3)
                release.delete_everything()
        release.values["hooks"] = {"minReadySeconds": 2}
        with self.step("install the previous release", is_outage=True):
            release.install_previous_release()
            self.client = Client(release.connect)
        stranger = Stranger(release)
        if release.login:
            stranger.start()
        self.upgrade()
        self.scale()
        self.roll_out_bad_images()
        self.lose_pods()
        with self.archive():
            self.change_credentials()
        # One variant covers backups to a volume.
        uses_s3 = not (release.protocol == "raft" and release.tls)
        with s3_server(release.kube) if uses_s3 else nullcontext():
            self.back_up_and_restore(uses_s3)
        self.recover()
        if release.login:
            self.lose_all_volumes()
            stranger.is_stopped.set()
            figure(f"{release.namespace}: requests without a login", stranger.attempts)
            assert not stranger.served, f"a client without a login was served: {stranger.served[:5]}"
        figure(f"{release.namespace}: hooks killed", release.killed_hooks)

    def lose_all_volumes(self):
        release = self.release
        with self.step("stay closed without the volumes or the users", is_outage=True):
            pods = [release.pod(n) for n in range(3)]
            release.apply(restore={"from": ""})
            wait_for("the pods' new settings", lambda: all("RESTORES=false" in (it.volumes["chart"] / "settings.sh").read_text() for it in pods))
            self.lose_volumes(0, 1, 2)
            self.wait_for_new_pods(pods)
            if release.protocol == "caspaxos":
                release.uninstall()
                release.is_rejected("no quorum", auth={}, hooks={"waitSeconds": 10})
                assert "auth.forgetUsers" in release.pod(0).log(NAME).read_text()

    def upgrade(self):
        release = self.release

        def level():
            return release.execute(0, "ctl.sh", "upgrade", "status").stdout.splitlines()[-1]

        def store_format():
            return release.pod(0).container.execute("gryadka", "--version").stdout.split("store format")[1]

        # A member of the previous release fails some requests while it stops.
        with self.step("upgrade the chart and keep the previous image", allowed_failures=None):
            before = level()
            former_format = store_format()
            release.apply(20, image={"tag": "previous"}, hooks=release.values["hooks"] | {"tag": self.version})
            assert release.images() == ["previous"] * 3 and level() == before
            release.test(3)
        with self.step("upgrade", allowed_failures=None):
            release.apply(20, image={"tag": self.version}, finishUpgrade="0.0.1")
            assert release.images() == [self.version] * 3 and level() == before
            release.apply(finishUpgrade=self.version)
            # Each feature level has its own format, and not every release adds one.
            assert (level() != before) == (store_format() != former_format)

    def scale(self):
        release = self.release
        # `kubectl apply` asks no hook before it deletes pods or changes their template.
        is_blind = "kubectl" in release.options
        with self.step("scale from 3 to 5"):
            first = release.pod(0)
            release.apply(12, replicas=5)
            release.test(5)
            assert release.pod(0) is first
        if not is_blind:
            self.reject_unsafe_changes()
        with self.step("scale from 5 to 1", is_outage=is_blind), nullcontext() if is_blind else self.pod_is_down(1, returns=False):
            release.apply(25, replicas=1)
            release.test(1)
        with self.step("scale from 1 to 3, on leftover volumes"):
            release.apply(12, replicas=3)
            release.test(3)
            assert "former member" in release.pod(1).log(NAME).read_text()
            wait_for("the deletion of the leftovers", lambda: not list(release.pod(1).volumes["data"].glob("former-*")))

    def reject_unsafe_changes(self):
        release = self.release
        with self.step("remove no member in an upgrade that fails"):
            # The API server rejects this label, after the first hook.
            release.is_rejected("on its own" if "argo" in release.options else "labels", replicas=3, podLabels={"a": "-"})
            release.roll_back()
            release.test(5)
        with self.step("reject what would lose the quorum"), self.pod_is_down(0):
            release.is_rejected("could lose its quorum", replicas=1, hooks={"waitSeconds": 5})
            release.is_rejected("persistence cannot be changed", persistence={"size": "1Gi"})
            other = "caspaxos" if release.protocol == "raft" else "raft"
            release.is_rejected("restore a backup into a new installation", protocol=other, tls={})

    @contextmanager
    def pod_is_down(self, *ordinals, returns=True):
        release, count = self.release, self.release.values.get("replicas", 3)
        release.kubelet.held[release.namespace] = [f"{NAME}-{n}" for n in ordinals]
        self.delete_pods(*ordinals)
        yield
        del release.kubelet.held[release.namespace]
        if returns:
            release.wait_until_ready(count)

    def roll_out_bad_images(self):
        release = self.release
        impatient = release.values["hooks"] | {"tag": self.version, "waitSeconds": 20}
        for tag in ("bad", "missing"):
            with self.step(f"roll out a {tag} image and go back"):
                untouched = [release.pod(0), release.pod(1)]
                release.is_rejected("no other pod was replaced", image={"tag": tag}, hooks=impatient)
                assert release.images() == [self.version, self.version, tag]
                release.roll_back()
                assert release.images() == [self.version] * 3 and [release.pod(0), release.pod(1)] == untouched
        with self.step("replace no pod while another is down"), self.pod_is_down(0):
            untouched = [release.pod(1), release.pod(2)]
            release.is_rejected("while another member is unhealthy", podLabels={"new": "yes"}, hooks=impatient)
            assert [release.pod(1), release.pod(2)] == untouched
        release.apply()

    def lose_pods(self):
        release = self.release

        def evict(ordinal):
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"{NAME}-{ordinal}"}}
            return release.kube.call("POST", f"{release.space}/pods/{NAME}-{ordinal}/eviction", eviction)[0] == 201

        with self.step("drain nodes"):
            for ordinal in range(3):
                wait_for("an eviction", lambda ordinal=ordinal: evict(ordinal))
                assert not evict((ordinal + 1) % 3), "two members may be evicted at once"
            self.wait_for_new_pods([release.pod(2)])
        with self.step("lose a volume"):
            self.lose_volumes(0)
            release.wait_until_ready(3)
            release.test(3)
        if release.login:
            with self.step("keep the users while no pod is ready", is_outage=True), self.pod_is_down(0, 1):
                wait_for("the loss of the quorum", lambda: not release.kubelet.addresses(release.service))
                release.is_rejected("no pod is ready to tell", auth={}, hooks={"waitSeconds": 5})
        with self.step("restart all pods at once", is_outage=True):
            pods = [release.pod(n) for n in range(3)]
            release.kubectl("delete pods --wait=false --selector app.kubernetes.io/component=member")
            self.wait_for_new_pods(pods)
        self.client.check(dict(self.client.acknowledged))

    def wait_for_new_pods(self, pods):
        for pod in pods:
            pod.join()
        self.release.wait_until_ready(3)

    def lose_volumes(self, *ordinals):
        self.release.kubectl(f"delete --wait=false pvc {' '.join(f'data-{NAME}-{n}' for n in ordinals)}")
        self.delete_pods(*ordinals)

    def delete_pods(self, *ordinals):
        """kubectl's own wait may hang if one of several pods is replaced too fast."""
        pods = [self.release.pod(n) for n in ordinals]
        self.release.kubectl(f"delete pods --wait=false {' '.join(f'{NAME}-{n}' for n in ordinals)}")
        for pod in pods:
            pod.join()

    @contextmanager
    def archive(self):
        """Keeps an archive meanwhile, and then undoes a deletion from it."""
        release = self.release

        def ctl(line):
            return release.execute("archive", "ctl.sh", *line.split())

        def verify():
            with suppress(IndexError, AttributeError):
                return ctl("backup --verify /archive/data").returncode == 0

        self.create_claim("archive")
        with self.step("start an archive"):
            release.apply(archive={"existingClaim": "archive"})
            wait_for("a full backup", verify, 1)
        yield
        with self.step("use the archive"):
            if release.protocol == "raft":
                key = next(iter(dict(self.client.acknowledged)))
                wait_for("a deletion", lambda: release.execute(0, "ctl.sh", "v3", "del", key).returncode in (0, 3), 1)
                history = f"v3 history {key} --from /archive/data"
                deletion = int(wait_for("the archived deletion", lambda: verify() and ctl(history).stdout.split(), 1)[0])
                reverted = ctl(f"v3 revert --pattern {key} --from /archive/data --to {deletion - 1} --yes")
                assert "1 keys reverted" in reverted.stdout, reverted
                self.client.check({key: self.client.acknowledged[key]})
            wait_for("an intact archive", verify, 1)
            release.apply(archive={"existingClaim": ""})
            # `kubectl apply` removes nothing.
            release.kubectl(f"delete deployment {NAME}-archive --ignore-not-found")

    def create_claim(self, name):
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        self.release.kube.api("POST", f"{self.release.space}/persistentvolumeclaims", {"metadata": {"name": name}, "spec": claim})

    def change_credentials(self):
        release = self.release
        containers = [release.pod(n).container for n in range(3)]

        def is_accepted(address, login):
            with suppress(*ERRORS):
                return release.connect(address, login).get(f"{PREFIX}lock") == "holder"

        def certificate(address):
            with release.tls.wrap(socket.create_connection((address, 2379))) as connection:
                return connection.getpeercert(binary_form=True)

        addresses = release.kubelet.addresses(release.service)
        if release.tls:
            with self.step("renew the certificate"):
                release.issue_certificate()
                renewed = ssl.PEM_cert_to_DER_cert((release.directory / "tls.crt").read_text())
                wait_for("the new certificate", lambda: all(certificate(it) == renewed for it in addresses))
        if release.login:
            with self.step("change root's password and remove a user"):
                release.is_rejected("the cluster has users", auth={})
                guest = ("guest", release.passwords.pop("guest"))
                assert is_accepted(None, guest) and not is_accepted(None, ("guest", "wrong"))
                for login, key in ((guest, f"{PREFIX}guest"), (release.login, "other")):
                    with suppress(*ERRORS):
                        release.connect(login=login).put(key, "forbidden")
                        raise AssertionError(f"{login[0]} may write {key}")
                release.passwords |= {"root-previous": release.passwords["root"], "root": "another"}
                release.put_secret("users", release.passwords)
                saved = release.execute(0, "backup.sh", "save")
                assert saved.returncode == 0, saved
                release.apply(auth=release.values["auth"] | {"users": release.values["auth"]["users"][:1]})
                for it in addresses:
                    wait_for("the users", lambda it=it: is_accepted(it, ("root", "another")) and not is_accepted(it, guest))
        assert [release.pod(n).container for n in range(3)] == containers

    def back_up_and_restore(self, uses_s3):
        release, client = self.release, self.client
        # The schedule leaves it to the campaign when backups run.
        backup = {"enabled": True, "schedule": "0 0 29 2 *", "keep": 2}
        if not uses_s3:
            self.create_claim("backups")
            backup["existingClaim"] = "backups"
        else:
            release.put_secret("s3", S3_KEYS)
            backup["s3"] = {"path": "backups/gryadka", "endpoint": S3, "existingSecret": "s3"}
        with self.step(f"back up to {'S3' if uses_s3 else 'a volume'}"):
            release.apply(backup=backup)
            for number in range(3):
                saved = dict(client.acknowledged)
                self.back_up(number)
            assert len(kept := self.backups()) == 2, kept
        with self.step("delete everything and restore", is_outage=True):
            release.delete_everything()
            # The client goes on. It would lose its lock to a cluster that served too early.
            release.is_rejected("was not downloaded", restore={"from": "nothing"})
            assert not release.kubelet.addresses(release.service)
            with suppress(*ERRORS):
                release.connect(release.pod(0).address).get(f"{PREFIX}lock")
                raise AssertionError("a member serves before the restore")
            client.acknowledged.clear()
            release.apply(restore={"from": "latest"})
            client.acknowledged |= saved
            # The pods join the Service at their first probe after the restore.
            release.wait_until_ready(3)
            client.check(saved)
            release.test(3)
        with self.step("restore no file a second time unnoticed", is_outage=True):
            release.delete_everything()
            release.is_rejected("was restored before")
            client.acknowledged.clear()
            release.apply(restore={"from": "latest", "bumpIndex": 2_000_000_000})
            client.acknowledged |= saved
            # The pods join the Service at their first probe after the restore.
            release.wait_until_ready(3)
            client.check(saved)
        with self.step("keep the former cluster's backups", is_outage=True):
            self.back_up("restored")
            assert set(kept) < set(self.backups())
        figure(f"{release.namespace}: keys checked after the restore", len(saved))

    def back_up(self, name):
        self.release.kubectl(f"create job {NAME}-backup-{name} --from=cronjob/{NAME}-backup")
        self.release.kubectl(f"wait job/{NAME}-backup-{name} --for=condition=Complete --timeout=80s")

    def backups(self):
        release = self.release
        if "existingClaim" in release.values["backup"]:
            return list(release.pod("backup").volumes["backups"].glob(f"{release.namespace}.*"))
        return [it for it in rclone(release.kube, "lsf", ":s3:backups/gryadka").split() if it.startswith(f"{release.namespace}.")]

    def recover(self):
        release, client = self.release, self.client
        with self.step("recover from a lost quorum", is_outage=True):
            refused = release.execute(2, "recover.sh", "--yes-i-lose")
            assert refused.returncode and "has a quorum" in refused.stdout + refused.stderr, refused
            # A write that has not reached the survivor would be lost, as documented.
            client.stop()
            time.sleep(2)
            self.lose_volumes(0, 1)
            release.wait_until_ready(0)
            recovered = release.execute(2, "recover.sh", "--yes-i-lose")
            assert "restarts as a new cluster" in recovered.stderr, recovered
            release.apply()
            release.test(3)
            client.check(client.acknowledged)


def rclone(kube, *words):
    variables = {"RCLONE_S3_ENDPOINT": S3, "RCLONE_S3_PROVIDER": "Other", "RCLONE_S3_ENV_AUTH": "true", **S3_KEYS}
    line = [kube.binaries / "rclone", "--quiet", "--config=/dev/null", *words]
    return subprocess.run(line, env=variables, capture_output=True, text=True, check=True).stdout


@contextmanager
def s3_server(kube):
    """SeaweedFS keeps a core busy even without requests, so it runs only while a variant needs it."""
    with S3_LOCK:
        keys = {"accessKey": S3_KEYS["AWS_ACCESS_KEY_ID"], "secretKey": S3_KEYS["AWS_SECRET_ACCESS_KEY"]}
        identity = {"name": "campaign", "credentials": [keys], "actions": ["Admin", "Read", "Write", "List"]}
        (kube.directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        flags = "-master.telemetry=false -master.volumeSizeLimitMB=64 -s3 -s3.config=s3.json"
        kube.start("weed", f"server -ip={GATEWAY} -dir={tempfile.mkdtemp(dir=kube.directory)} {flags}")
        try:
            kube.wait("S3", lambda: socket.create_connection((GATEWAY, 8333)))
            rclone(kube, "mkdir", ":s3:backups")
            yield
        finally:
            kube.stop("weed")


@contextmanager
def kubernetes(directory, kube_bin):
    """The control plane keeps its own data in gryadka-etcd."""
    with (directory / "store.log").open("w") as log:
        subprocess.Popen([Path(os.environ["GRYADKA_BIN"]) / "gryadka-etcd"], cwd=directory, stderr=log)
    store = SimpleNamespace(directory=directory, base_port=20000, urls=["http://127.0.0.1:2379"], mutual_tls=False)
    with closing(ControlPlane(store, kube_bin, None, GATEWAY)) as kube:
        kube.start_apiserver("5m")
        flags = f"--kubeconfig=config --leader-elect=false --secure-port=0 --controllers={CONTROLLERS}"
        kube.start("kube-controller-manager", flags)
        yield kube


def main():
    built, chart, kube_bin = map(Path, sys.argv[1:4])
    version = yaml.safe_load((chart / "Chart.yaml").read_text())["appVersion"]
    rclone_image = "{repository}:{tag}".format(**yaml.safe_load((chart / "values.yaml").read_text())["backup"]["rclone"])
    names = {f"gryadka:{version}": "current", "gryadka:previous": "previous", "gryadka:bad": "bad", rclone_image: "rclone"}
    images = {name: Image.load(built / f"{file}.json") for name, file in names.items()}
    with workspace() as directory:
        engine = Engine(directory)
        with kubernetes(directory, kube_bin) as kube, ThreadPoolExecutor() as pool:
            kubelet = Kubelet(kube, engine, images)

            def passes(variant):
                try:
                    tool = RenderedRelease if variant.endswith(("+argo", "+kubectl")) else Release
                    release = tool(variant, kubelet, chart, built)
                    Life(release, version).run()
                    release.delete_everything()
                    return True
                except Exception:  # noqa: BLE001 # The other variants go on.
                    say(f"FAIL {variant}: {traceback.format_exc()}")
                    return False

            assert all(list(pool.map(passes, sys.argv[4:])))
            members = [name for name in kubelet.killed if name.removeprefix(f"{NAME}-").isdigit()]
            assert not members, f"these pods ignored SIGTERM: {members}"


if __name__ == "__main__":
    main()
