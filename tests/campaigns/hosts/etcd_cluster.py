"""Three hosts that run etcd under Debian's unit, with TLS and users, and have our programs."""

import os
import shutil
from pathlib import Path

from hosts import guides
from hosts.guides import MEMBERS, OPERATOR
from hosts.lab import ROOT, Lab

# The certificate of a client names no user, so each client logs in with a password.
AS_ROOT = """export ETCDCTL_ENDPOINTS=https://10.77.0.1:2379,https://10.77.0.2:2379,https://10.77.0.3:2379
export ETCDCTL_CACERT=/shared/ca.pem ETCDCTL_CERT=/shared/client.pem ETCDCTL_KEY=/shared/client.key
export ETCDCTL_USER=root:tulip ETCDCTL_COMMAND_TIMEOUT=60s
"""
# The settings of the unit in Debian's package etcd-server.
UNIT = """[Service]
Environment=DAEMON_ARGS= ETCD_NAME=%H ETCD_DATA_DIR=/var/lib/etcd/default
EnvironmentFile=-/etc/default/%p
Type=notify
User=etcd
ExecStart=/usr/bin/etcd $DAEMON_ARGS
Restart=on-abnormal
LimitNOFILE=65536

[Install]
WantedBy=multi-user.target
"""


def settings(host: int) -> str:
    cluster = ",".join(f"node{it}=https://10.77.0.{it}:2380" for it in MEMBERS)
    lines = [f"ETCD_INITIAL_CLUSTER={cluster}"]
    lines += [f"ETCD_{it}_CLIENT_URLS=https://10.77.0.{host}:2379" for it in ("LISTEN", "ADVERTISE")]
    lines += [
        f"ETCD_{it}_PEER_URLS=https://10.77.0.{host}:2380" for it in ("LISTEN", "INITIAL_ADVERTISE")
    ]
    for side in ("ETCD_", "ETCD_PEER_"):
        lines += [
            f"{side}CERT_FILE=/shared/m{host}/member.pem",
            f"{side}KEY_FILE=/shared/m{host}/member.key",
            f"{side}TRUSTED_CA_FILE=/shared/ca.pem",
            f"{side}CLIENT_CERT_AUTH=true",
        ]
    return "\n".join(lines) + "\n"


def start(lab: Lab, etcd: Path) -> None:
    """`etcd` is a directory with that program. The user app may use the keys below /app/."""
    lab.up(*MEMBERS, OPERATOR)
    guides.allow_ssh(lab)
    ours, programs = Path(os.environ["GRYADKA_BIN"]), lab.shared / "bin"
    programs.mkdir()
    for program in (etcd / "etcd", ours / "gryadka-etcd", ours / "gryadkactl"):
        shutil.copy(program, programs)
    shutil.copy(ROOT / "configs/gryadka-etcd.logrotate", lab.shared)
    [certificates] = guides.blocks("etcd/three-hosts.md", "1")
    lab.run(OPERATOR, certificates + "sh issue client; cp -r . /shared; chmod -R a+rX /shared")
    lab.run(OPERATOR, "ln -s /shared/bin/* /usr/bin")
    for host in MEMBERS:
        lab.run(host, "cat >/etc/default/etcd", stdin=settings(host))
        lab.run(
            host,
            """cat >/lib/systemd/system/etcd.service
            ln -s /shared/bin/* /usr/bin
            cp /shared/gryadka-etcd.logrotate /etc/logrotate.d/gryadka-etcd
            useradd --system etcd
            install -d -m 700 -o etcd -g etcd /var/lib/etcd
            systemctl enable etcd && systemctl start --no-block etcd""",
            stdin=UNIT,
        )
    lab.run(
        OPERATOR,
        AS_ROOT
        + """unset ETCDCTL_USER
        until etcdctl endpoint health; do sleep 1; done
        etcdctl role add app
        etcdctl role grant-permission app --prefix readwrite /app/
        for user in root app; do etcdctl user add $user:tulip; etcdctl user grant-role $user $user; done
        etcdctl auth enable""",
        seconds=120,
    )
