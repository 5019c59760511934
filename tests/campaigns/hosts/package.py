"""The Debian package under systemd: both guides for three hosts, the journal, and purging."""

from collections.abc import Iterator
from contextlib import contextmanager

from harness import figure, say, wait_for
from history import assert_kept
from hosts import guides
from hosts.guides import ETCD_SHELL, MEMBERS, NODE_SHELL, OPERATOR, follow
from hosts.lab import Lab

GUIDE = "etcd/three-hosts.md"
AS_APP = "export ETCDCTL_CERT=app.pem ETCDCTL_KEY=app.key\n"


@contextmanager
def writing(lab: Lab, name: str, shell: str, put: str, get: str) -> Iterator[None]:
    """A client writes new keys throughout, and then reads each one that was acknowledged."""
    log = lab.shared / "acknowledged"
    log.write_text("")
    (lab.shared / "writer").write_text(
        f"""{shell}for ((i = 0; ; i++)); do
          {put} /app/$i $i && echo $i >>/shared/acknowledged
          sleep 0.3
        done"""
    )

    def await_write() -> None:
        before = log.read_text()
        wait_for("an acknowledged write", lambda: log.read_text() != before)

    lab.run(OPERATOR, "systemd-run --unit writer --collect bash /shared/writer")
    await_write()
    yield
    await_write()
    lab.run(OPERATOR, "systemctl stop writer")
    read = f'for i in $(</shared/acknowledged); do echo "$i=$({get} /app/$i)"; done'
    found = dict(line.split("=", 1) for line in lab.run(OPERATOR, shell + read).splitlines())
    assert_kept(name, {key: key for key in log.read_text().split()}, found)
    figure(f"package: acknowledged writes read back from {name}", len(found))


def check_installation(lab: Lab) -> None:
    assert not lab.run(1, "find /etc/systemd -name 'gryadka*'"), "installing has enabled a unit"
    lab.run(
        1,
        """ls /usr/share/gryadka/{prometheus-alerts.yml,grafana-dashboard.json}
        dpkg-query --show --showformat '${Depends}' gryadka | grep -q 'libc6 (>='
        zgrep -q backup /usr/share/man/man1/gryadkactl.1.gz
        for unit in gryadka@r1 gryadka-etcd gryadka-archive; do
          systemd-analyze verify $unit.service
          systemd-analyze security --offline=true --threshold=20 $unit.service
        done""",
    )


def check_certificates(lab: Lab) -> None:
    """The renewed certificate is in use, and a client's does not open the peer port."""
    renewed = f"""{ETCD_SHELL}openssl s_client -connect 10.77.0.1:2379 -cert app.pem -key app.key |
        openssl x509 | cmp - m1/member.pem"""
    wait_for("the new certificate", lambda: not lab.attempt(OPERATOR, renewed).returncode, 1)
    lab.run(
        OPERATOR,
        ETCD_SHELL
        + """peer() { curl --cacert ca.pem --cert $1.pem --key $1.key https://10.77.0.1:2380/version; }
        sh issue member
        peer member
        if peer app; then exit 1; fi""",
    )
    denied = lab.attempt(OPERATOR, ETCD_SHELL + AS_APP + "etcdctl put /other x")
    assert "permission denied" in denied.stderr, denied


def check_rotation(lab: Lab) -> None:
    for key in ("before", "after"):
        lab.run(OPERATOR, f"{ETCD_SHELL}ETCDCTL_ENDPOINTS=10.77.0.2:2379 etcdctl put {key} x")
        lab.run(
            2,
            f"""until grep {key} /var/log/gryadka-etcd/audit.log; do sleep 1; done
            logrotate --force /etc/logrotate.d/gryadka-etcd""",
            seconds=60,
        )
    lab.run(2, "cd /var/log/gryadka-etcd; zgrep before audit.log.2.gz; grep after audit.log.1")


def check_journal(lab: Lab, host: int, unit: str, routine: str, trouble: str) -> None:
    """`-p warning` shows the line about trouble, and hides the routine one."""
    command = f"journalctl -o cat _SYSTEMD_UNIT={unit}.service"
    wait_for(f"{unit} to log {trouble!r}", lambda: trouble in lab.run(host, command), 1)
    lines, warnings = lab.run(host, command), lab.run(host, command + " -p warning")
    assert routine in lines and "\n<" not in lines, lines
    assert trouble in warnings and routine not in warnings, warnings


def upgrade(lab: Lab) -> None:
    """Installing again keeps the settings and the process."""
    state = "systemctl show -P MainPID gryadka-etcd; cat /etc/default/gryadka-etcd"
    for host in MEMBERS:
        before = lab.run(host, state)
        lab.run(host, "dpkg --install /shared/gryadka.deb")
        assert lab.run(host, state) == before
        lab.run(host, "systemctl restart gryadka-etcd")
        lab.run(OPERATOR, ETCD_SHELL + "gryadkactl status --wait 60s")


def fail_in_turn(lab: Lab, shell: str, unit: str, data: str) -> None:
    """A crash, a reboot and a lost data directory. `unit` has {} for the host's number."""
    ready = shell + "gryadkactl status --wait 120s"
    first, _, third = (unit.format(host) for host in MEMBERS)
    lab.run(1, f"systemctl kill --signal KILL {first}")
    wait_for("a restart", lambda: lab.run(1, f"systemctl show -P NRestarts {first}") == "1", 1)
    lab.run(OPERATOR, ready)
    lab.cut(2)
    lab.up(2)
    lab.run(OPERATOR, ready)
    lab.run(3, f"systemctl stop {third}; rm -r {data}; systemctl start {third}")
    lab.run(OPERATOR, ready)


def purge(lab: Lab, host: int, kept: str) -> None:
    lab.run(host, "until pgrep gryadka; do sleep 1; done", seconds=60)
    lab.run(host, f"apt-get purge -y gryadka; ls -d {kept}")
    left = lab.run(
        host,
        """find /etc/{systemd,default,logrotate.d} /usr/{bin,lib/systemd} -name 'gryadka*'
        systemctl list-units --all --no-legend 'gryadka*'
        pgrep -a gryadka || true""",
    )
    assert not left, f"purging has left on host {host}: {left}"


def etcd_guide(lab: Lab) -> None:
    # The guide names a revision, so nobody else may write yet.
    # The later steps need a browser, and tests/it/monitoring/dashboard/guide.rs follows them.
    printed = follow(lab, GUIDE, "[1-5]")
    assert printed.endswith("/app/color\nblue"), printed
    get = "etcdctl get --print-value-only"
    with writing(lab, "gryadka-etcd", ETCD_SHELL + AS_APP, "etcdctl put", get):
        follow(lab, GUIDE, "Renew")
        check_certificates(lab)
        check_rotation(lab)
        upgrade(lab)
        fail_in_turn(lab, ETCD_SHELL, "gryadka-etcd", "/var/lib/gryadka-etcd")
    dump = ETCD_SHELL + AS_APP + "etcdctl get --prefix /app/"
    before = lab.run(OPERATOR, dump)
    guides.restore_from_archive(lab)
    assert lab.run(OPERATOR, dump) == before, "the archive has restored other keys"
    check_journal(lab, 1, "gryadka-etcd", "ready to serve client requests", "rejected connection")
    check_journal(lab, OPERATOR, "gryadka-archive", "saved /var/lib", "warning: ")
    purge(lab, OPERATOR, "/var/lib/gryadka-archive/*.backup /etc/gryadka-archive/archive.key")
    for host in MEMBERS:
        purge(lab, host, "/var/{lib,log}/gryadka-etcd/* /etc/gryadka-etcd/member.key")


def node_guide(lab: Lab, protocol: str) -> None:
    for host in (*MEMBERS, OPERATOR):
        lab.run(host, "rm -rf /etc/gryadka /var/lib/gryadka; apt-get install -y /shared/gryadka.deb")
    guides.start_nodes(lab, protocol)
    with writing(lab, protocol, NODE_SHELL, "gryadkactl put", "gryadkactl get"):
        # A certificate that expires this soon causes a warning.
        renew = NODE_SHELL + "gryadkactl certs cluster.json r1 --days 9\n"
        follow(lab, "gryadka/three-hosts.md", "3", renew)
        lab.run(1, "journalctl --rotate --vacuum-time=1us; systemctl reload gryadka@r1")
        fail_in_turn(lab, NODE_SHELL, "gryadka@r{}", "/var/lib/gryadka")
    check_journal(lab, 1, "gryadka@r1", "listen", "certificate")
    for host in MEMBERS:
        purge(lab, host, f"/var/lib/gryadka/data/r{host}/* /etc/gryadka/certs/r{host}.key")


def run(lab: Lab) -> None:
    lab.up(*MEMBERS, OPERATOR)
    guides.install(lab)
    check_installation(lab)
    etcd_guide(lab)
    say(f"{GUIDE} works")
    node_guide(lab, "Raft")
    node_guide(lab, "CASPaxos")
    say("gryadka/three-hosts.md works")
