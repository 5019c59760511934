"""Installs the Debian package on hosts, and types the commands of the manual's guides."""

import fcntl
import os
import re
import shutil
import subprocess

from hosts.lab import ROOT, Lab

MEMBERS = (1, 2, 3)
OPERATOR = 4
RAFT_SECTION = ("gryadka/operations.md", "A Raft cluster")
# What a new shell of the operator needs, once each guide has been followed.
ETCD_SHELL = "cd ~/cluster; . ./env\n"
NODE_SHELL = """cd /etc/gryadka
export GRYADKA_CLUSTER=$PWD/cluster.json GRYADKA_CACERT=$PWD/certs/ca.pem GRYADKA_TOKEN=$(<ops.token)
"""


def blocks(page: str, heading: str, language: str = "sh") -> list[str]:
    """The code of the sections whose headings match, with the lab's addresses."""
    text = (ROOT / "docs" / page).read_text().replace("10.0.0.", "10.77.0.")
    found = [
        code
        for section in text.split("\n## ")
        if re.match(heading, section)
        for code in re.findall(rf"^```{language}\n(.*?)^```", section, re.DOTALL | re.MULTILINE)
    ]
    if not found:
        raise LookupError(f"{page} has no {language} block under a heading like {heading}")
    return found


def follow(lab: Lab, page: str, heading: str, before: str = "") -> str:
    """Types the blocks into one shell of the operator, who pauses between them to read."""
    # Hardened machines have this mask, and tar takes the resulting modes to the hosts.
    return lab.run(OPERATOR, "umask 077\n" + before + "sleep 3\n".join(blocks(page, heading)))


def install(lab: Lab) -> None:
    """Installs GRYADKA_DEB or a new package on four hosts, and gives the operator ssh access."""
    # All labs share the directories of bin/package.
    with (lab.directory / "package.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        pack = [ROOT / "bin/package", "--fast"]
        made = os.environ.get("GRYADKA_DEB") or subprocess.check_output(pack, text=True)
        shutil.copy(ROOT / made.splitlines()[-1], lab.shared / "gryadka.deb")
    allow_ssh(lab)
    for host in (*MEMBERS, OPERATOR):
        lab.run(host, "apt-get install -y /shared/gryadka.deb")


def allow_ssh(lab: Lab) -> None:
    key = lab.run(
        OPERATOR,
        """ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
        printf 'StrictHostKeyChecking accept-new\nKexAlgorithms curve25519-sha256\n' >~/.ssh/config
        cat ~/.ssh/id_ed25519.pub""",
    )
    for host in (*MEMBERS, OPERATOR):
        lab.run(host, "mkdir -p ~/.ssh; cat >~/.ssh/authorized_keys", stdin=key + "\n")


def start_nodes(lab: Lab, protocol: str, before: str = "") -> None:
    """Follows gryadka/three-hosts.md with the manual's cluster file for Raft or CASPaxos."""
    section = RAFT_SECTION if protocol == "Raft" else ("gryadka/three-hosts.md", "1")
    [text] = blocks(*section, "json")
    lab.run(OPERATOR, "mkdir -p /etc/gryadka; cat >/etc/gryadka/cluster.json", stdin=text)
    follow(lab, "gryadka/three-hosts.md", "[23]", before)
    if protocol == "Raft":
        follow(lab, *RAFT_SECTION, NODE_SHELL)


def restore_from_archive(lab: Lab) -> None:
    """Deletes the data of all members of gryadka-etcd, and restores it as etcd/backup.md says."""
    lab.run(
        OPERATOR,
        ETCD_SHELL
        + """last=$(etcdctl get any -w json | jq .header.revision)
        until [[ $(gryadkactl backup --verify /var/lib/gryadka-archive) == *" to $last,"* ]]; do
          sleep 2
        done""",
        seconds=300,
    )
    for host in MEMBERS:
        lab.run(host, "systemctl stop gryadka-etcd; rm -r /var/lib/gryadka-etcd")
    for host in MEMBERS:
        lab.run(
            host,
            "echo ETCD_AWAIT_RESTORE=true >>/etc/default/gryadka-etcd; systemctl start gryadka-etcd",
        )
    for host in MEMBERS:
        lab.run(
            host,
            """id=$(systemctl show -P InvocationID gryadka-etcd)
            until journalctl _SYSTEMD_INVOCATION_ID=$id -g 'ready to serve client'; do sleep 1; done""",
            seconds=120,
        )
    lab.run(
        OPERATOR,
        ETCD_SHELL
        + """GRYADKA_TOKEN="root:$(<root-password)" gryadkactl restore /var/lib/gryadka-archive
        gryadkactl status --wait 60s""",
    )
