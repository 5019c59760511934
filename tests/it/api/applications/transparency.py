"""Checks that `gryadkactl lock ... --`, given as the arguments, is transparent."""

import os
import pty
import signal
import subprocess
import sys
from collections.abc import Callable
from signal import SIGALRM, SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2
from typing import TextIO

WRAPPER = sys.argv[1:]
REPORTER = """
import os, signal, sys
awaited = {signal.SIGINT, signal.SIGUSR1, signal.SIGALRM}
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
print(input(), flush=True)
if sys.argv[1] == "leave":
    os.setsid()
print("ready", flush=True)
while True:
    print(int(signal.sigwait(awaited)), flush=True)
"""


def expect(seen: object, wanted: object) -> None:
    assert seen == wanted, f"expected {wanted!r}, but got {seen!r}"


def in_terminal(*words: str) -> tuple[int, int, TextIO]:
    """Returns the PID, the keyboard and the standard output of a foreground process."""
    reader, writer = os.pipe()
    pid, keyboard = pty.fork()
    if pid == 0:
        os.dup2(writer, 1)
        os.execvp(words[0], words)
    os.close(writer)
    return pid, keyboard, os.fdopen(reader)


def exit_of(pid: int) -> int:
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def arguments_are_unchanged() -> None:
    words = [b"\xff\xfe", b"", b"--", b"--help", b"--ttl", b"a b"]
    printed = subprocess.check_output([*WRAPPER, "printf", "%s|", *words])
    expect(printed, b"|".join(words) + b"|")
    with open(b"script\xff", "w") as script:
        script.write("exit 9")
    os.chmod(b"script\xff", 0o755)
    expect(subprocess.call([*WRAPPER, b"./script\xff"]), 9)


def signal_settings_are_inherited() -> None:
    def unusual() -> None:
        for ignored in SIGHUP, SIGINT, SIGCHLD:
            signal.signal(ignored, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_BLOCK, {SIGUSR2, SIGCHLD})

    def settings(wrapper: list[str], prepare: Callable[[], None] | None) -> list[int]:
        command = [*wrapper, "grep", "-E", "^Sig(Blk|Ign)", "/proc/self/status"]
        masks = subprocess.check_output(command, preexec_fn=prepare).split()[1::2]
        # The C library has its own use for signals 32 and 33.
        return [int(mask, 16) & ~(3 << 31) for mask in masks]

    for prepare in None, unusual:
        expect(settings(WRAPPER, prepare), settings([], prepare))


def kill_with_children(pid: int, number: int) -> None:
    """Signals gryadkactl and its helpers one by one, as `kill $(pidof gryadkactl)` does."""
    for child in subprocess.check_output(["pgrep", "-P", str(pid)]).split():
        os.kill(int(child), number)
    os.kill(pid, number)


def each_signal_arrives_once(group: str) -> None:
    pid, keyboard, output = in_terminal(*WRAPPER, sys.executable, "-c", REPORTER, group)
    os.write(keyboard, b"typed\n")
    expect(output.readline(), "typed\n")
    expect(output.readline(), "ready\n")
    senders: list[tuple[int, Callable[[], object]]] = [
        (SIGALRM, lambda: os.kill(pid, SIGALRM)),
        (SIGINT, lambda: os.write(keyboard, b"\x03")),
        (SIGINT, lambda: os.kill(pid, SIGINT)),
        (SIGUSR1, lambda: os.killpg(pid, SIGUSR1)),
        (SIGUSR1, lambda: os.kill(pid, SIGUSR1)),
        (SIGUSR1, lambda: kill_with_children(pid, SIGUSR1)),
    ]
    for number, send in senders:
        send()
        expect(int(output.readline()), number)
        # A duplicate would arrive before this one.
        os.kill(pid, SIGALRM)
        expect(int(output.readline()), SIGALRM)
    os.kill(pid, SIGTERM)
    expect(exit_of(pid), -SIGTERM)


def ctrl_c_stops_the_calling_script(*command: str) -> None:
    pid, keyboard, output = in_terminal("bash", "-c", '"$@"; echo continued', "-", *command)
    assert output.readline()
    os.write(keyboard, b"\x03")
    expect((output.read(), exit_of(pid)), ("", -SIGINT))


# A test runner may ignore these.
for inherited in SIGINT, SIGQUIT, SIGHUP:
    signal.signal(inherited, signal.SIG_DFL)
arguments_are_unchanged()
signal_settings_are_inherited()
each_signal_arrives_once("stay")
each_signal_arrives_once("leave")
with open("line", "w") as line:
    line.write("started\n")
ctrl_c_stops_the_calling_script(*WRAPPER, "cat", "line", "-")
ctrl_c_stops_the_calling_script(*WRAPPER)
ctrl_c_stops_the_calling_script(WRAPPER[0], "elect", "nobody", "--observe")
