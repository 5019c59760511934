"""Compares gryadka-etcd with etcd, over mutual TLS for clients and peers."""

import subprocess
import sys
from collections import defaultdict
from contextlib import ExitStack
from statistics import median

from cluster import Cluster, etcd_program, our_program
from harness import figure, workspace

ROWS = [("put", 64), ("range", 64), ("put", 1), ("range", 1)]
ROUNDS = 5


def rate(cluster: Cluster, kind: str, calls: int) -> float:
    files = {"GRYADKA_CACERT": "ca.pem", "GRYADKA_CERT": "client.pem", "GRYADKA_KEY": "client.key"}
    env = {name: cluster.certificates / file for name, file in files.items() if cluster.mutual_tls}
    command = [sys.argv[1], cluster.url(cluster.leader()), kind, str(calls), "3"]
    return float(subprocess.check_output(command, env=env))


def main() -> None:
    ours = our_program("gryadka-etcd")
    rates = defaultdict(list)
    with workspace() as directory, ExitStack() as stack:
        clusters = [
            stack.enter_context(Cluster("etcd", directory, program=program, mutual_tls=mutual_tls))
            for program, mutual_tls in [(ours, True), (etcd_program("etcd"), True), (ours, False)]
        ]
        for row in ROWS * ROUNDS:
            rates[row].append([rate(cluster, *row) for cluster in clusters])
    for (kind, calls), rounds in rates.items():
        what = f"{kind}, {calls} at once"
        figure(f"{what}: gryadka-etcd, per second", median(ours for ours, _, _ in rounds))
        figure(f"{what}: etcd, per second", median(etcd for _, etcd, _ in rounds))
        figure(f"{what}: ratio", median(ours / etcd for ours, etcd, _ in rounds))
        figure(f"{what}: share of the rate without TLS", median(a / b for a, _, b in rounds))


if __name__ == "__main__":
    main()
