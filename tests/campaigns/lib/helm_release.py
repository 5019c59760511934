"""One release of the chart in a namespace of its own, with what its operator has at hand."""

import json
import subprocess

from harness import b64, wait_for
from helm_client import Etcd, Redis, Tls

NAME = "gryadka"


class Release:
    def __init__(self, variant, kubelet, chart):
        self.protocol, *self.options = variant.split("+")
        self.kubelet, self.kube, self.chart = kubelet, kubelet.kube, chart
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

    def start_helm(self, *words):
        line = [self.kube.binaries / "helm", "--kubeconfig=config", "--namespace", self.namespace, *words]
        return subprocess.Popen(
            line, cwd=self.kube.directory, env={"HOME": str(self.directory)}, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip

    def helm(self, *words, fails_with=None):
        helm = self.start_helm(*words)
        output = helm.communicate()[0]
        is_expected = helm.returncode and fails_with in output if fails_with else helm.returncode == 0
        assert is_expected, f"helm {words[0]} in {self.namespace}:\n{output}"
        return output

    def arguments(self, verb, **changes):
        (self.directory / "values.json").write_text(json.dumps(self.values | changes))
        return verb, NAME, self.chart, "--values", self.directory / "values.json", "--wait", "--timeout=10m"

    def apply(self, verb="upgrade", **changes):
        """Later calls keep the changes."""
        self.helm(*self.arguments(verb, **changes))
        self.values |= changes

    def is_rejected(self, reason, **changes):
        self.helm(*self.arguments("upgrade", **changes), fails_with=reason)

    def test(self, members):
        """Also shows that a majority is what it should be."""
        output = self.helm("test", NAME, "--logs")
        assert f"through {members} members" in output and f"{members} of {members} " in output, output

    def delete_everything(self):
        self.helm("uninstall", NAME, "--wait")
        self.kubectl("delete pods,jobs --all")
        self.kubectl("delete pvc --selector app.kubernetes.io/component=member")

    def pod(self, ordinal_or_job):
        return self.kubelet.pod(self.namespace, f"{NAME}-{ordinal_or_job}")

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
        return store((lambda: address) if address else any_pod, self.tls, login or self.login)
