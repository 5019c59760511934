"""etcd's own clients, unmodified. The same expectations run on etcd, which validates them."""

import argparse
import os
import re
import subprocess
import time
import traceback
from multiprocessing.pool import ThreadPool

import etcd
from cluster import HOST, NODES, Cluster, url
from harness import figure, wait_for, workspace

# A command, and a pattern for its whole output or the etcd error code that it must fail with.
Script = list[tuple[str, str | int]]

KEYS: Script = [
    ("get /k", 100),
    ("update /k a", 100),
    ("mk /k a", "a"),
    ("mk /k b", 105),
    ("update /k b", "b"),
    ("set --swap-with-value a /k c", 101),
    ("set --swap-with-value b /k c", "c"),
    ("set --swap-with-index 999999 /k d", 101),
    ("get --quorum /k", "c"),
    ("set --ttl 999 /k d", "d"),
    ("-o extended get /k", r"Key: /k\n.*TTL: 9\d\d\n.*d"),
    ("rm --with-value c /k", 101),
    ("rm --with-value d /k", ""),
    ("rm /k", 100),
]
DIRECTORIES: Script = [
    ("mkdir /d", ""),
    ("mkdir /d", 105),
    ("ls /d", ""),
    ("setdir /d/empty", ""),
    ("set /d/sub/k v", "v"),
    ("set /d/_hidden v", "v"),
    ("ls --sort -p /d", "/d/empty/\n/d/sub/"),
    ("ls --sort --recursive /d", "/d/empty\n/d/sub\n/d/sub/k"),
    ("updatedir --ttl 999 /d", ""),
    ("-o json ls /d", r'.*"ttl":9\d\d.*'),
    ("rm /d", 102),
    ("rmdir /d", 108),
    ("rmdir /d/empty", ""),
    ("rm --recursive /d", ""),
    ("get /d/_hidden", 100),
    ("ls /d", 100),
    ("mk --in-order /queue a", "a"),
    ("mk --in-order /queue b", "b"),
    ("ls --sort /queue", r"/queue/\d{20}\n/queue/\d{20}"),
]


def etcdctl(store: Cluster, command: str) -> "subprocess.Popen[str]":
    # One endpoint, because etcdctl's reads are stale reads.
    options = f"--no-sync --endpoints {url(store.ports[0])} --timeout 20s --total-timeout 20s"
    return subprocess.Popen(
        f"timeout 30 etcdctl {options} {command}".split(),
        env={"PATH": os.environ["PATH"], "ETCDCTL_API": "2"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def expect(store: Cluster, command: str, expected: str | int) -> re.Match[str]:
    process = etcdctl(store, command)
    output = process.communicate()[0].strip()
    pattern = expected if isinstance(expected, str) else f"Error: +{expected}: .*"
    match = re.fullmatch(pattern, output, re.DOTALL)
    assert match, f"{command}: expected {pattern!r}, got {output!r}"
    assert (process.returncode == 0) == isinstance(expected, str), f"{command}: wrong exit code"
    return match


def key_commands(store: Cluster) -> None:
    for step in KEYS:
        expect(store, *step)


def directory_commands(store: Cluster) -> None:
    for step in DIRECTORIES:
        expect(store, *step)


def watch_commands(store: Cluster) -> None:
    index = store.request(0, "PUT", "w/k", value="old")[1]["node"]["modifiedIndex"]
    after = f"--after-index {index}"
    followers = {
        etcdctl(store, f"watch --forever --recursive {after} /w"): [
            "[set] /w/k",
            "new",
            "[expire] /w/k",
        ],
        etcdctl(store, f"exec-watch {after} -- /w/k -- printenv ETCD_WATCH_ACTION"): [
            "set",
            "expire",
        ],
    }
    expect(store, "set --ttl 2 /w/k new", "new")
    for process, expected in followers.items():
        assert process.stdout
        lines = [process.stdout.readline().strip() for _ in expected]
        process.terminate()
        process.wait()
        assert lines == expected, f"{process.args!r}: {lines}"
    expect(store, f"watch {after} /w/k", "new")


def member_commands(store: Cluster) -> None:
    members = r"(\w+: name=\S+ peerURLs=\S+ clientURLs=\S+ isLeader=(true|false)\n?){3}"
    assert expect(store, "member list", members)[0].count("isLeader=true") == 1
    expect(store, "cluster-health", r"(member \w+ is healthy[^\n]*\n){3}cluster is healthy")
    peer, moved = url(store.base_port + 13), url(store.base_port + 14)
    member = expect(store, f"member add n4 {peer}", r"Added member named n4 with ID (\w+) .*")[1]
    expect(store, "member list", rf".*{member}\[unstarted\]: peerURLs={peer}.*")
    expect(store, f"member update {member} {moved}", f"Updated member with ID {member} in cluster")
    expect(store, "member list", rf".*{member}\[unstarted\]: peerURLs={moved}.*")
    expect(store, f"member remove {member}", f"Removed member {member} from cluster")
    expect(store, "member list", members)


def lock_exclusion(store: Cluster) -> None:
    """One client per node increments a counter that only the lock protects."""
    rounds = 20

    def increment(port: int) -> None:
        client = etcd.Client(HOST, port)
        for _ in range(rounds):
            with etcd.Lock(client, "counter"):
                client.write("/counter", int(client.read("/counter", quorum=True).value) + 1)

    expect(store, "set /counter 0", "0")
    with ThreadPool(len(NODES)) as pool:
        pool.map_async(increment, store.ports).get(timeout=60)
    expect(store, "get --quorum /counter", str(rounds * len(NODES)))


def lock_expiry(store: Cluster) -> None:
    """A waiter gets an abandoned lock, but not before its TTL."""
    holder, waiter = (etcd.Lock(etcd.Client(HOST, port), "abandoned") for port in store.ports[:2])
    began, ttl = time.monotonic(), 4
    assert holder.acquire(lock_ttl=ttl)
    with ThreadPool(1) as pool:
        assert pool.apply_async(waiter.acquire).get(timeout=60)
    assert time.monotonic() - began >= ttl
    wait_for("the holder to notice", lambda: not holder.is_acquired)
    assert not holder.acquire(blocking=False)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--stores", nargs="+", choices=["etcd", "raft"], default=["etcd", "raft"])
    options = parser.parse_args()
    with workspace() as directory:
        for kind in options.stores:
            with Cluster(kind, directory) as store:
                for check in CHECKS:
                    failures = 0
                    try:
                        check(store)
                    except (AssertionError, etcd.EtcdException):
                        traceback.print_exc()
                        failures = 1
                    figure(f"{kind}: {check.__name__.replace('_', ' ')}, failures", failures, 0)


# Members come last: etcd rejects changes until its peers have been connected for five seconds.
CHECKS = [
    key_commands,
    directory_commands,
    watch_commands,
    lock_exclusion,
    lock_expiry,
    member_commands,
]

if __name__ == "__main__":
    main()
