"""One release of the chart in a namespace of its own, with what its operator has at hand."""

import json
import random
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from deployment.helm_client import Etcd, Redis, Tls
from harness import b64, wait_for

NAME = "gryadka"


class Release:
    def __init__(self, variant, kubelet, chart, built):
        self.protocol, *self.options = variant.split("+")
        self.kubelet, self.kube, self.chart = kubelet, kubelet.kube, chart
        self.built, self.killed_hooks = built, 0
        self.namespace = variant.replace("+", "-")
        self.space = f"/api/v1/namespaces/{self.namespace}"
        self.service = f"{NAME}-client.{self.namespace}.svc"
        self.directory = kubelet.engine.directory / self.namespace
        self.directory.mkdir()
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.kube.api("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        self.values, self.tls, self.login = {"protocol": self.protocol}, None, None
        if "tls" in self.options:
            self.openssl("req -x509 -subj /CN=ca -keyout ca.key -out ca.crt")
            self.issue_certificate()
            self.tls = Tls(self.directory, self.service)
            self.values["tls"] = {"existingSecret": "tls", "clientCertAuth": self.protocol == "raft"}
        if "users" in self.options:
            self.passwords = {"root": "a \"$root'\\ secret\n", "shop": "shop-secret", "guest": "guest-secret"}
            self.put_secret("users", self.passwords)
            self.login = ("shop", self.passwords["shop"])
            users = [{"name": "shop", "role": "write", "prefix": "shop"}, {"name": "guest", "role": "read"}]
            self.values["auth"] = {"existingSecret": "users", "users": users}

    def openssl(self, line):
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
        subprocess.run(f"openssl {line} {key}".split(), cwd=self.directory, check=True, capture_output=True)

    def issue_certificate(self):
        """With the names and usages of the manual's Certificate."""
        names = f"DNS:*.{NAME},DNS:*.{NAME}.{self.namespace}.svc,DNS:{self.service}"
        self.openssl(f"""req -x509 -CA ca.crt -CAkey ca.key -subj / -keyout tls.key -out tls.crt
            -addext subjectAltName=critical,{names} -addext extendedKeyUsage=serverAuth,clientAuth
            -addext basicConstraints=critical,CA:FALSE""")
        self.put_secret("tls", {name: (self.directory / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")})

    def put_secret(self, name, texts):
        secret = {"metadata": {"name": name}, "data": {key: b64(text.encode()) for key, text in texts.items()}}
        if self.kube.call("PUT", f"{self.space}/secrets/{name}", secret)[0] == 404:
            self.kube.api("POST", f"{self.space}/secrets", secret)

    def kubectl(self, line):
        return self.kube.kubectl("--namespace", self.namespace, *line.split())

    def start(self, *line):
        return subprocess.Popen(
            line, cwd=self.kube.directory, env={"HOME": str(self.directory)}, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip

    def helm(self, *words):
        """Returns whether it has succeeded, and its output."""
        helm = self.start(self.kube.binaries / "helm", "--kubeconfig=config", "--namespace", self.namespace, *words)
        output = helm.communicate()[0]
        return helm.returncode == 0, output

    def must(self, *words):
        passed, output = self.helm(*words)
        assert passed, f"helm {words[0]} in {self.namespace}:\n{output}"
        return output

    def values_file(self, changes):
        (self.directory / "values.json").write_text(json.dumps(self.values | changes))
        return self.directory / "values.json"

    def install_previous_release(self):
        self.values |= {"image": {"tag": "previous"}}
        self.must("install", NAME, self.built / "previous-chart", "--values", self.values_file({}), "--timeout=10m")

    def deploy(self, changes):
        """Installs or upgrades. Returns whether that has succeeded, and what the operator sees."""
        return self.helm("upgrade", "--install", NAME, self.chart, "--values", self.values_file(changes), "--wait", "--timeout=10m")

    def hooks(self):
        pods = [it for it in list(self.kubelet.pods.values()) if it.metadata["namespace"] == self.namespace]
        return [it for it in pods if it.metadata["name"].startswith((f"{NAME}-prepare", f"{NAME}-apply", f"{NAME}-restore"))]

    def apply(self, seconds=6, **changes):
        """Kills the hook that runs at a random moment, and repeats the command. Later calls keep the changes."""
        earlier, has_killed = self.hooks(), False
        with ThreadPoolExecutor() as pool:
            command = pool.submit(self.deploy, changes)
            time.sleep(random.uniform(0, seconds))
            while not command.done() and not has_killed:
                for hook in self.hooks():
                    if hook not in earlier and hook.container and hook.container.process and not has_killed:
                        has_killed = hook.container.process.poll() is None and hook.container.stop(signal.SIGKILL) != 0
                time.sleep(0.05)
        self.killed_hooks += has_killed
        passed, output = self.deploy(changes) if has_killed else command.result()
        assert passed, f"{changes} in {self.namespace}:\n{output}"
        self.values |= changes

    def is_rejected(self, reason, **changes):
        passed, output = self.deploy(changes)
        assert not passed and reason in output, f"{changes} in {self.namespace}:\n{output}"

    def roll_back(self):
        """To the last values that were applied."""
        history = json.loads(self.must("history", NAME, "-ojson"))
        self.must("rollback", NAME, str([it["revision"] for it in history if it["status"] == "deployed"][-1]))

    def run_test(self):
        return self.must("test", NAME, "--logs")

    def test(self, members):
        """Also shows that a majority is what it should be."""
        output = self.run_test()
        assert f"through {members} members" in output and f"{members} of {members} " in output, output

    def uninstall(self):
        self.must("uninstall", NAME, "--wait", "--ignore-not-found")
        kinds = "statefulsets,configmaps,cronjobs,jobs,services,networkpolicies,pdb,serviceaccounts,roles,rolebindings"
        self.kubectl(f"delete {kinds} --selector app.kubernetes.io/instance={NAME}")
        self.kubectl("delete pods,jobs --all")

    def delete_everything(self):
        self.uninstall()
        self.kubectl("delete pvc --selector app.kubernetes.io/component=member")

    def pod(self, ordinal_or_job):
        return self.kubelet.pod(self.namespace, f"{NAME}-{ordinal_or_job}")

    def member_addresses(self):
        return self.kubelet.addresses(f"{NAME}.{self.namespace}.svc")

    def images(self):
        return [self.pod(n).spec["containers"][0]["image"].split(":")[1] for n in range(3)]

    def execute(self, ordinal, script, *arguments):
        """As `kubectl exec` does."""
        return self.pod(ordinal).container.execute("bash", f"/etc/gryadka/chart/{script}", *arguments)

    def wait_until_ready(self, count):
        wait_for(f"{count} endpoints of {self.service}", lambda: len(self.kubelet.addresses(self.service)) == count)

    def connect(self, address=None, login=None):
        def any_pod():
            for found in self.kubelet.addresses(self.service):
                return found
            raise ConnectionRefusedError("the Service has no endpoints")

        store = Etcd if self.protocol == "raft" else Redis
        return store((lambda: address) if address else any_pod, self.tls, self.login if login is None else login)


class RenderedRelease(Release):
    """Deployed from the output of `helm template`."""

    def deploy(self, changes):
        manifests, earlier = self.directory / "manifests.yaml", self.hooks()
        manifests.write_text(self.must("template", NAME, self.chart, "--values", self.values_file(changes)))
        passed, output = self.sync(manifests)
        logs = [log for hook in self.hooks() if hook not in earlier for log in hook.directory.glob("*.log")]
        return passed, output + "".join(log.read_text() for log in logs)

    def sync(self, manifests):
        if "argo" in self.options:
            tool = self.start("sh", "-c", f"timeout 600 {self.built}/argo-sync config {self.namespace} <{manifests}")
        else:
            tool = self.start(self.kube.binaries / "kubectl", "--kubeconfig=config", "apply", "-oname", "-f", manifests)
        output = tool.communicate()[0]
        jobs = [it.split("/")[1] for it in output.split() if it.startswith("job.batch/")]

        def outcome(job):
            status = self.kube.api("GET", f"/apis/batch/v1/namespaces/{self.namespace}/jobs/{job}")["status"]
            return next((it["type"] for it in status.get("conditions", []) if it["type"] in ("Complete", "Failed")), None)

        while None in (outcomes := list(map(outcome, jobs))) and "Failed" not in outcomes:
            time.sleep(0.5)
        return tool.returncode == 0 and "Failed" not in outcomes, output

    def roll_back(self):
        self.apply()

    def run_test(self):
        tested = self.execute(0, "test.sh")
        assert tested.returncode == 0, tested
        return tested.stdout
