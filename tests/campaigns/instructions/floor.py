"""Prints the floor of bin/bench's one-client rows: what their round trips and syncs alone cost.

A chain of bare processes (floor.c) stands for the members that a request must visit. It has no
third member, no HTTP/2 and no state machine.
"""

import argparse
import socket
import statistics
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

SOURCE = Path(__file__).with_name("floor.c")
# The file that each process syncs, from the client's end on. "-" is none.
CHAINS = {
    "put-one-client": ["leader", "follower"],
    "put-one-client-follower": ["-", "leader", "follower"],
    "range-one-client": ["-", "-"],
}
MESSAGE = bytes(256)
ROUNDS, ROUND_SECONDS = 3, 1


def connect() -> tuple[socket.socket, socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        ends = socket.create_connection(listener.getsockname()), listener.accept()[0]
    for end in ends:
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return ends


def call(client: socket.socket) -> None:
    client.sendall(MESSAGE)
    if not client.recv(len(MESSAGE), socket.MSG_WAITALL):
        raise ConnectionError("a process of the floor has exited")


def calls_per_second(program: Path, directory: str, files: list[str], sync_ms: int) -> float:
    with ExitStack() as processes:
        # The chain is built from its far end, and each process holds the only copy of its sockets.
        onward: list[socket.socket] = []
        for file in reversed(files):
            client, server = connect()
            ends = [server, *onward]
            descriptors = [end.fileno() for end in ends]
            command = [str(program), file, str(sync_ms), *map(str, descriptors)]
            process = subprocess.Popen(command, cwd=directory, pass_fds=descriptors)
            processes.enter_context(process)
            processes.enter_context(client)
            for end in ends:
                end.close()
            onward = [client]
        # The first response shows that the files are filled.
        call(client)
        calls, began = 0, time.monotonic()
        while (seconds := time.monotonic() - began) < ROUND_SECONDS:
            call(client)
            calls += 1
        return calls / seconds


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--directory", help="on the disk to measure")
    parser.add_argument("--sync-ms", type=int, default=0, help="added to every sync")
    options = parser.parse_args()
    lines = ["| bare processes | per second |", "|---|---|"]
    with (
        tempfile.TemporaryDirectory() as build,
        tempfile.TemporaryDirectory(dir=options.directory) as data,
    ):
        program = Path(build) / "floor"
        subprocess.run(["cc", "-O2", "-o", program, SOURCE], check=True)
        for row, files in CHAINS.items():
            rates = [calls_per_second(program, data, files, options.sync_ms) for _ in range(ROUNDS)]
            lines.append(f"| floor of {row} | {statistics.median(rates):.0f} |")
    print("\n".join(lines))


if __name__ == "__main__":
    main()
