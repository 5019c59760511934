"""Compares gryadka-etcd with etcd, over mutual TLS for clients and peers."""

import json
import os
import subprocess
import sys
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from harness import figure, wait_for, workspace
from stores import HOST, etcd_program

ROWS = [("put", 64), ("range", 64), ("put", 1), ("range", 1)]
ROUNDS = 5


def issue_certificates(directory):
    """One certificate serves all members and the client."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2"
    for rest in (
        "-subj /CN=ca -keyout ca.key -out ca.pem",
        f"""-subj /CN=member -keyout own.key -out own.pem -CA ca.pem -CAkey ca.key
            -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{HOST}""",
    ):
        subprocess.run(f"{new} {rest}".split(), cwd=directory, check=True, capture_output=True)


def start(program, scheme, directory, base_port, stack):
    """Returns the client URLs."""
    clients, peers = (
        [f"{scheme}://{HOST}:{base_port + at + n}" for n in range(3)] for at in (0, 10)
    )
    members = ",".join(f"m{base_port + n}={url}" for n, url in enumerate(peers))
    for n, (client, peer) in enumerate(zip(clients, peers, strict=True)):
        flags = f"""--name m{base_port + n} --initial-cluster {members}
            --listen-client-urls {client} --advertise-client-urls {client}
            --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"""
        for side in ("", "peer-") if scheme == "https" else ():
            flags += f""" --{side}client-cert-auth --{side}trusted-ca-file ca.pem
                --{side}cert-file own.pem --{side}key-file own.key"""
        log = stack.enter_context((directory / f"m{base_port + n}.log").open("w"))
        process = subprocess.Popen([program, *flags.split()], cwd=directory, stdout=log, stderr=log)
        stack.callback(process.wait)
        stack.callback(process.kill)
    return clients


def leader(directory, urls):
    tls = ["--cacert=ca.pem", "--cert=own.pem", "--key=own.key", f"--endpoints={','.join(urls)}"]
    command = [etcd_program("etcdctl"), *tls, "endpoint", "status", "--write-out=json"]
    done = subprocess.run(command, cwd=directory, capture_output=True, check=False)
    for member in json.loads(done.stdout) if done.returncode == 0 else []:
        if member["Status"].get("leader") == member["Status"]["header"]["member_id"]:
            return member["Endpoint"]
    return None


def main():
    ours = Path(os.environ["GRYADKA_BIN"], "gryadka-etcd")
    subjects = [(ours, "https"), (etcd_program("etcd"), "https"), (ours, "http")]
    files = {"GRYADKA_CACERT": "ca.pem", "GRYADKA_CERT": "own.pem", "GRYADKA_KEY": "own.key"}
    rates = defaultdict(list)
    with workspace() as directory, ExitStack() as stack:
        issue_certificates(directory)
        clusters = [start(*it, directory, 20000 + 100 * n, stack) for n, it in enumerate(subjects)]

        def rate(urls, kind, calls):
            url = wait_for("a leader", lambda: leader(directory, urls))
            command = [sys.argv[1], url, kind, str(calls), "3"]
            env = files if url.startswith("https") else {}
            return float(subprocess.check_output(command, cwd=directory, env=env))

        for row in ROWS * ROUNDS:
            rates[row].append([rate(urls, *row) for urls in clusters])
    for (kind, calls), rounds in rates.items():
        what = f"{kind}, {calls} at once"
        figure(f"{what}: gryadka-etcd, per second", median(ours for ours, _, _ in rounds))
        figure(f"{what}: etcd, per second", median(etcd for _, etcd, _ in rounds))
        figure(f"{what}: ratio", median(ours / etcd for ours, etcd, _ in rounds))
        figure(f"{what}: share of the rate without TLS", median(a / b for a, _, b in rounds))


if __name__ == "__main__":
    main()
