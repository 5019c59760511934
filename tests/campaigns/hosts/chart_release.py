"""A release of the chart with TLS and users, in a namespace that is named after its protocol."""

import json
from typing import Any

from deployment.helm_client import Etcd, Redis, Tls
from hosts.lab import Lab

SHOP = {"name": "shop", "role": "write", "prefix": "shop"}
GUEST = {"name": "guest", "role": "read"}
MEMBERS = "--selector app.kubernetes.io/component=member"


class Release:
    def __init__(self, lab: Lab, protocol: str) -> None:
        self.lab, self.protocol, self.address = lab, protocol, ""
        self.directory = lab.shared / protocol
        self.service = f"gryadka-client.{protocol}.svc"

    def run(self, commands: str, stdin: str = "") -> str:
        """In a directory with configs/ and in the release's namespace, as the manual assumes."""
        return self.lab.run(1, f"cd /shared/{self.protocol}; export KUBECONFIG=$PWD/config\n{commands}", stdin, 1200)

    def prepare(self) -> None:
        self.directory.mkdir()
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
        self.run(f"""ln -s ../configs . && cp /etc/kubernetes/admin.conf config
            kubectl config set-context --current --namespace {self.protocol}
            kubectl create namespace {self.protocol}
            kubectl label namespace {self.protocol} pod-security.kubernetes.io/enforce=restricted
            {request} -subj /CN=ca -keyout ca.key -out ca.crt
            {request} -subj / -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
              -addext 'subjectAltName=critical,DNS:*.gryadka,DNS:*.gryadka.{self.protocol}.svc,DNS:{self.service}' \
              -addext extendedKeyUsage=serverAuth,clientAuth -addext basicConstraints=critical,CA:FALSE
            kubectl create secret generic tls --from-file={{ca.crt,tls.crt,tls.key}}
            kubectl create secret generic users --from-literal={{root=root,shop=shop,guest=guest}}-secret""")
        # Host 1 is neither drained nor lost.
        for number, name in enumerate(("backups", "archive"), 1 if self.protocol == "raft" else 3):
            spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "volumeName": f"node1-{number}"}
            claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
            self.run("kubectl create -f -", json.dumps(claim))
        self.run("kubectl wait pvc --all --for=jsonpath={.status.phase}=Bound --timeout=2m")

    def install_previous(self) -> None:
        values = {
            "protocol": self.protocol,
            "image": {"repository": "previous"},
            # The hosts have little CPU to promise.
            "resources": {"requests": {"cpu": "200m", "memory": "128Mi"}},
            "hooks": {"resources": {"requests": {"cpu": "50m"}}},
            "tls": {"existingSecret": "tls", "clientCertAuth": self.protocol == "raft"},
            "auth": {"existingSecret": "users", "users": [SHOP, GUEST]},
            # The schedule leaves it to the campaign when backups run.
            "backup": {"enabled": True, "existingClaim": "backups", "schedule": "0 0 29 2 *"},
            "archive": {"existingClaim": "archive"},
        }
        self.run("helm install gryadka ../previous/configs/chart --values -", json.dumps(values))
        self.find_service()

    def find_service(self) -> None:
        self.address = self.run("kubectl get service gryadka-client -o jsonpath={.spec.clusterIP}")

    def connect(self, address: str = "", user: str = "shop") -> Etcd | Redis:
        """Without an address, kube-proxy chooses the member."""
        store = Etcd if self.protocol == "raft" else Redis
        return store(lambda: address or self.address, Tls(self.directory, self.service), (user, f"{user}-secret"))

    def pods(self) -> list[dict[str, Any]]:
        return json.loads(self.run(f"kubectl get pods {MEMBERS} -o json"))["items"]

    def member_on(self, node: str) -> str:
        (name,) = [it["metadata"]["name"] for it in self.pods() if it["spec"].get("nodeName") == node]
        return name

    def wait_until_ready(self, count: int) -> None:
        self.run(f"kubectl wait statefulset/gryadka --for=jsonpath={{.status.readyReplicas}}={count} --timeout=5m")

    def test(self, members: int) -> str:
        self.wait_until_ready(members)
        output = self.run("helm test gryadka --logs")
        assert f"through {members} members" in output and f"{members} of {members} " in output, output
        return output
