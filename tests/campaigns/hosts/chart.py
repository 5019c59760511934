"""The chart on one control plane and two workers, by the manual's printed commands.

Both protocols run side by side, and share the drain and the dead node.
"""

import json
import os
import re
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from deployment.helm_client import ERRORS, PREFIX
from harness import figure, say, wait_for
from hosts.chart_release import MEMBERS, SHOP, Release
from hosts.kubernetes import PATCHES, Writer, boot, build_image, explained, printed
from hosts.lab import ROOT, Lab

HOSTS = (1, 2, 3)
MOST_MEMBERS = 7
ARCHIVE = "--selector app.kubernetes.io/component=archive"
IN_ARCHIVE = "kubectl exec deployment/gryadka-archive --"


class Life:
    def __init__(self, lab: Lab, protocol: str) -> None:
        self.release, self.name = Release(lab, protocol), f"chart, {protocol}"
        self.writer: Writer

    def install(self) -> None:
        self.release.install_previous()
        self.release.test(3)
        self.writer = Writer(self.name, self.release.connect)
        say(f"PASS {self.name}: install the previous release")

    def roll_out(self, what: str, commands: str, repository: str) -> None:
        with self.writer.step(what, stopped_members=3):
            began = time.monotonic()
            self.release.run(commands)
            (minutes,) = re.findall(r"--timeout (\d+)m", commands)
            # The manual's timeout must be enough for the largest cluster.
            figure(f"{self.name}: seconds per pod: {what}", (time.monotonic() - began) // 3, int(minutes) * 60 // MOST_MEMBERS)
            images = [it["spec"]["containers"][0]["image"].split(":")[0] for it in self.release.pods()]
            assert images == [repository] * 3, images

    def upgrade(self) -> None:
        upgrade, roll_back, finish = printed("kubernetes/install.md", "Upgrading")
        upgrade = f"{upgrade.strip()} --set image.repository=gryadka"
        self.roll_out("upgrade", upgrade, "gryadka")
        self.roll_out("roll back", roll_back.replace("gryadka 4", "gryadka 1"), "previous")
        self.roll_out("upgrade again", upgrade, "gryadka")
        with self.writer.step("finish the upgrade"):
            self.release.run(finish)
            # The previous release could not open the archive, so it has had to catch up.
            wait_for("an archive that is up to date", lambda: self.archive_lag() < 30, 5)

    def archive_lag(self) -> float:
        metrics = self.release.run(f"{IN_ARCHIVE} curl -sf 127.0.0.1:2381/metrics")
        (seconds,) = re.findall(r"^gryadka_archive_lag_seconds (.*)", metrics, re.MULTILINE)
        return float(seconds)

    def remove_user(self) -> None:
        release = self.release
        addresses = [it["status"]["podIP"] for it in release.pods()]

        def admits_guest(address: str) -> bool:
            try:
                release.connect(address, "guest").get(f"{PREFIX}lock")
            except ERRORS as error:
                if not re.search("authentication failed|invalid username-password|WRONGPASS", str(error)):
                    raise
                return False
            return True

        with self.writer.step("remove a user"):
            assert all(map(admits_guest, addresses))
            release.run("helm upgrade gryadka configs/chart --reuse-values --values -", json.dumps({"auth": {"users": [SHOP]}}))
            assert not any(map(admits_guest, addresses)), "a removed user still logs in"

    def scale(self) -> None:
        (command,) = printed("kubernetes/install.md", "Scaling")
        with self.writer.step("grow from 3 to 5"):
            self.release.run(command)
            self.release.test(5)
        with self.writer.step("shrink from 5 to 3", stopped_members=2):
            self.release.run(command.replace("replicas=5", "replicas=3"))
            self.release.test(3)

    def check_status(self) -> None:
        """By now, DNS has forgotten the removed pods."""
        status = self.release.test(3)
        assert not re.search("gryadka-[34]", status), status

    def replace_member(self, node: str) -> None:
        release, pod = self.release, self.release.member_on(node)
        release.wait_until_ready(2)
        (steps,) = printed("etcd/disasters.md", "A lost volume on Kubernetes")
        release.run("timeout 5m bash -e", steps.replace("worker-3", node).replace("gryadka-0", pod))
        release.wait_until_ready(3)
        self.wait_for_dns()
        release.test(3)
        log = release.run(f"kubectl logs {pod}")
        assert "no users" not in log, log

    def wait_for_dns(self) -> None:
        """A pod can be ready while CoreDNS still has its former address, or none."""
        addresses = [it["status"]["podIP"] for it in self.release.pods()]
        # CoreDNS has two replicas, each with its own cache.
        names = " ".join([f"gryadka-{n}.gryadka.{self.release.protocol}.svc" for n in range(3)] * 8)
        command = f"{IN_ARCHIVE} getent hosts {names} || true"
        wait_for("the pods' names", lambda: self.release.run(command).split()[::2] == addresses * 8, 5)

    def check_archive_probes(self) -> None:
        """The probe has never failed. One that is killed with its pod is also reported, but has no output."""
        pods = self.release.run("kubectl get pods -o name")
        events = self.release.run("kubectl get events --field-selector reason=Unhealthy -o json")
        for event in json.loads(events)["items"]:
            pod, message = event["involvedObject"]["name"], event["message"].strip()
            is_silent = message == "Liveness probe failed:" or message.startswith("Liveness probe errored")
            was_interrupted = is_silent and event["count"] == 1 and pod not in pods
            assert "gryadka-archive" not in pod or was_interrupted, event

    def hang_archive(self) -> None:
        release = self.release
        with self.writer.step("restart a hanging archive"):
            self.check_archive_probes()
            probe = {"name": "archive", "livenessProbe": {"periodSeconds": 5, "failureThreshold": 2}}
            patch = json.dumps({"spec": {"template": {"spec": {"containers": [probe]}}}})
            release.run(f"""kubectl patch deployment gryadka-archive -p '{patch}'
                kubectl rollout status deployment/gryadka-archive --timeout=3m""")
            self.stop_archive_process()
            release.run(f"""kubectl wait pod {ARCHIVE} --for=jsonpath='{{.status.containerStatuses[0].restartCount}}'=1 --timeout=3m
                kubectl wait pod {ARCHIVE} --for=condition=Ready --timeout=3m
                {IN_ARCHIVE} bash /etc/gryadka/chart/ctl.sh backup --verify /archive/data""")

    def stop_archive_process(self) -> None:
        self.release.run(f"""{IN_ARCHIVE} bash -ec 'curl -sf --retry 8 --retry-connrefused 127.0.0.1:2381/metrics
            kill -STOP $(grep -slP "^PPid:\\t1$" /proc/[0-9]*/status | cut -d / -f 3)'""")

    def restore(self) -> None:
        release, writer = self.release, self.writer
        with writer.step("back up"):
            saved = dict(writer.acknowledged)
            release.run("""kubectl create job first-backup --from=cronjob/gryadka-backup
                kubectl wait job/first-backup --for=condition=Complete --timeout=3m && kubectl delete job first-backup""")
        (steps,) = printed("kubernetes/backups.md", "Restoring a backup")
        *removal, installation = steps.splitlines()
        with writer.step("uninstall and restore", allowed_failures=None):
            release.run("\n".join(removal))
            wait_for("the end of all pods, including the test's", lambda: not release.run("kubectl get pods -o name"), 5)
            # The writes after the backup have gone with the volumes.
            writer.acknowledged = saved
            writer.checked.clear()
            release.run(installation)
            release.find_service()
            release.test(3)
        writer.stop()
        figure(f"{self.name}: acknowledged writes checked after the restore", len(writer.checked))

    def stop_cluster(self) -> None:
        """Even an archive that hangs is left alone while the cluster is down."""
        release = self.release
        release.run("kubectl rollout status deployment/gryadka-archive --timeout=3m")
        probe = release.run("kubectl get deployment gryadka-archive -o jsonpath='{..livenessProbe.exec.command[*]}'")
        self.stop_archive_process()
        release.run(f"""kubectl scale statefulset gryadka --replicas=0
            kubectl wait pods {MEMBERS} --for=delete --timeout=3m
            {IN_ARCHIVE} {probe}""")
        say(f"PASS {self.name}: the archive's probe passes without a cluster")


def side_by_side(lives: list[Life], action: Callable[[Life], None]) -> None:
    pool = ThreadPoolExecutor()
    try:
        list(pool.map(action, lives))
    finally:
        pool.shutdown(wait=False)


def make_cluster(lab: Lab) -> None:
    lab.environment["DNS_CACHE"] = "on"
    boot(lab, *HOSTS)
    files = subprocess.check_output(["git", "-C", ROOT, "archive", "--prefix=previous/", os.environ["PREVIOUS_RELEASE"], "configs"])
    subprocess.run(["tar", "-xC", lab.shared], input=files, check=True)
    previous = build_image(lab, "previous", Path(os.environ["GRYADKA_BEFORE"]), lab.shared / "previous")
    for host in HOSTS:
        lab.script("load", host, previous)
    (rclone,) = re.findall(r"repository: (.*/rclone)\s+tag: (.*)", (ROOT / "configs/chart/values.yaml").read_text())
    lab.script("load", 1, lab.script("wrap", ":".join(rclone), os.environ["RCLONE"]))
    lab.script("init", PATCHES)
    for host in HOSTS[1:]:
        lab.script("join", host)


def drain(lab: Lab, lives: list[Life]) -> None:
    command = printed("kubernetes/install.md", "Draining a node and enlarging a volume")[0].strip()
    with lives[0].writer.step("drain a node", stopped_members=1), lives[1].writer.step("drain a node", stopped_members=1):
        lab.run(1, command.replace("worker-3", "node2"), seconds=300)
        side_by_side(lives, lambda it: it.release.wait_until_ready(2))
        second = lab.attempt(1, f"{command.replace('worker-3', 'node3')} --timeout=10s")
        assert second.returncode and "disruption budget" in second.stderr, second
        lab.run(1, "kubectl uncordon node2 node3")
        side_by_side(lives, lambda it: it.release.wait_until_ready(3))
        side_by_side(lives, Life.wait_for_dns)
        side_by_side(lives, Life.check_status)


def lose_node(lab: Lab, lives: list[Life]) -> None:
    # The Service sends connections to the dead node until Kubernetes has noticed its death.
    with lives[0].writer.step("lose a node", None), lives[1].writer.step("lose a node", None):
        lab.cut(3)
        side_by_side(lives, lambda it: it.replace_member("node3"))


def run(lab: Lab) -> None:
    lives = [Life(lab, "raft"), Life(lab, "caspaxos")]
    with explained(lab):
        make_cluster(lab)
        with lab.network(1):
            try:
                side_by_side(lives, lambda it: it.release.prepare())
                for action in (Life.install, Life.upgrade, Life.remove_user):
                    side_by_side(lives, action)
                # Ten members and a rescan need more than the hosts' one core, and heartbeats then time out.
                for life in lives:
                    life.scale()
                drain(lab, lives)
                lose_node(lab, lives)
                for action in (Life.hang_archive, Life.restore, Life.stop_cluster):
                    side_by_side(lives, action)
            finally:
                for life in lives:
                    if hasattr(life, "writer"):
                        life.writer.stop()
