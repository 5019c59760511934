"""Puts each system through each state and its recovery; ../health.sh has the specification."""

import argparse
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from harness import figure, say, workspace
from health import verdicts
from health.alerts import Prometheus, watching
from health.probes import MISSING, WRITES, Reading, read_all
from health.states import RECOVERED, STATES, State
from health.systems import SYSTEMS, System

ROUND_PAUSE_SECONDS = 1


@dataclass
class Round:
    state: State
    harmed: str | None
    readings: dict[str, Reading]
    # None for etcd, which is only shown.
    alerts: dict[str, str] | None

    def errors(self) -> list[str]:
        errors = list(verdicts.wrong_puts(self.state, self.harmed, self.readings))
        if self.alerts is None:
            return errors
        members: dict[str, list[str]] = {}
        for name in self.readings:
            for probe, why in self.wrong_probes(name).items():
                members.setdefault(f"{probe} {why}", []).append(name)
        errors += [f"{', '.join(names)}: {error}" for error, names in members.items()]
        if not self.lacks_metrics():
            errors += verdicts.wrong_causes(self.state, self.readings)
        return errors + list(verdicts.wrong_alerts(self.state, self.alerts))

    def lacks_metrics(self) -> bool:
        return any(MISSING in it.probes.values() for it in self.readings.values())

    def wrong_probes(self, name: str) -> dict[str, str]:
        return verdicts.wrong_probes(self.state, name == self.harmed, self.readings[name])

    def cell(self, name: str, probe: str) -> str:
        reading = self.readings[name]
        if not (result := reading.probes.get(probe)):
            return "-"
        if probe in self.wrong_probes(name):
            return f"{result.text} !"
        return result.text + " ~" * reading.contradicts(probe)

    def table(self) -> list[str]:
        readings = self.readings.values()
        rows = [["", *(name + "*" * (name == self.harmed) for name in self.readings)]]
        rows.append(["put", *(it.put.text for it in readings)])
        rows.append(["get", *(it.get.text for it in readings)])
        for probe in dict.fromkeys(probe for it in readings for probe in it.probes):
            rows.append([probe, *(self.cell(name, probe) for name in self.readings)])
        if self.alerts is not None:
            rows.append(["causes", *(",".join(sorted(it.causes)) or "-" for it in readings)])
            rows.append(["alerts", ", ".join(self.alerts) or "-"])
        return [f"{label:25}{''.join(f'{it:20} ' for it in row)}".rstrip() for label, *row in rows]


class Trial:
    """One system in one state."""

    def __init__(self, options: argparse.Namespace, system: str, state: str) -> None:
        self.options, self.system, self.state = options, system, state
        self.lines: list[str] = []
        self.errors: list[str] = []

    def run(self, parent: Path) -> None:
        state, title = STATES[self.state], f"{self.system}, {self.state}"
        try:
            with ExitStack() as stack:
                system = System(self.system, parent, state.has_tls, state.variables)
                stack.enter_context(system)
                prometheus = None
                if system.is_ours:
                    watcher = watching(self.options.prometheus, system, state.members)
                    prometheus = stack.enter_context(watcher)
                steps = state.steps(system)
                node = next(steps)
                harmed = None if node is None else system.name(node)
                self.report(title, self.settle(system, prometheus, state, harmed))
                next(steps, None)
                if state is not RECOVERED:
                    last = self.settle(system, prometheus, RECOVERED, None)
                    self.report(f"{title}, recovered", last)
        except Exception as error:  # noqa: BLE001 # The other trials go on.
            self.lines.append(f"\n{title}\n{traceback.format_exc()}")
            self.errors.append(f"{title}: could not be run: {error!r}")
        say("\n".join(self.lines))

    def settle(
        self, system: System, prometheus: Prometheus | None, state: State, harmed: str | None
    ) -> Round:
        """The first round that is right and repeats the one before it, or else the last one."""
        deadline, before = time.monotonic() + self.options.settle, None
        while True:
            readings = read_all(system)
            serving = [name for name, it in readings.items() if it.serves]
            alerts = prometheus.alerts(serving) if prometheus else None
            now = Round(state, harmed, readings, alerts)
            if (readings == before and not now.errors()) or time.monotonic() > deadline:
                return now
            before = readings
            time.sleep(ROUND_PAUSE_SECONDS)

    def report(self, title: str, last: Round) -> None:
        self.lines += ["", title, *(f"  {line}" for line in last.table())]
        if self.system != "etcd":
            self.errors += [f"{title}: {error}" for error in last.errors()]
        if last.lacks_metrics():
            self.errors.append(f"{self.system} lacks {WRITES}, so its causes were not checked")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bin/campaign health")
    parser.add_argument("prometheus", help=argparse.SUPPRESS)
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS)
    parser.add_argument("--states", nargs="+", choices=STATES, default=STATES)
    parser.add_argument("--jobs", type=int, default=4)
    parser.add_argument("--settle", type=float, default=20)
    options = parser.parse_args()
    trials = [
        Trial(options, system, state)
        for state in options.states
        for system in options.systems
        if system in STATES[state].systems
    ]
    if not trials:
        parser.error("none of these systems has any of these states")
    say("* is the harmed member, ! is wrong, and ~ disagrees with the put for one of these reasons:")
    for meaning in verdicts.MEANINGS:
        say(f"  {meaning.text}: {', '.join(meaning.probes)}")
    start = time.monotonic()
    with workspace() as directory:
        with ThreadPoolExecutor(options.jobs) as pool:
            list(pool.map(lambda trial: trial.run(directory), trials))
        errors = list(dict.fromkeys(error for trial in trials for error in trial.errors))
        say("\n".join(["", *errors]))
        figure("health: wrong responses and alerts", len(errors), 0)
        figure("health: all states, s", round(time.monotonic() - start))
        if errors:
            sys.exit(1)


if __name__ == "__main__":
    main()
