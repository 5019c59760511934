"""Runs `bin/campaign year`, which docs/lab/year.md describes."""

import argparse
import copy
import json
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from harness import figure, p99, say, wait_for
from hosts.lab import ROOT, Lab
from year import plot, verdicts
from year.certificates import Renewals
from year.machines import give_disk
from year.schedule import APPLICATION, LEAKER, Sample, Schedule, errors
from year.sites import EtcdSite, Faults, LocksSite, Site

OUTPUT = ROOT / "target/year"
SITES = {site.name: site for site in (LocksSite, EtcdSite)}
# What may be added to a level. The store grows in files of 64 MiB.
ALLOWANCES = {"memory": 8, "disk": 64, "descriptors": 4}
# This includes retries, and the client waits 10 s for a host that has died.
SLOWEST_WRITE_SECONDS = 30
RANKS = ("smallest member", "middle member", "largest member")


def judge_levels(site: Site, samples: list[Sample]) -> list[str]:
    def daily(quantity: str, name: str) -> list[float | None]:
        return [it.get(quantity, {}).get(name) for it in samples]

    def shown(what: str, values: list[float | None]) -> list[float | None]:
        (early, late), peak = verdicts.levels(values), max(it or 0 for it in values)
        say(f"{what}: early {early:.4g}, late {late:.4g}, peak {peak:.4g}")
        return values

    found = {}
    for quantity, allowance in ALLOWANCES.items():
        lines = {it.name: daily(quantity, it.name) for it in site.machines}
        ranked = verdicts.by_rank([lines.pop(it.name) for it in site.members])
        for name, values in (*zip(RANKS, ranked, strict=True), *lines.items()):
            what = f"{quantity} of the {name}"
            found[what] = verdicts.growth(shown(what, values), allowance, verdicts.RESOURCE_FACTOR)
    for name in ("median", "p99"):
        pair = (shown(f"{name} {kind}", daily(kind, name)) for kind in ("latency", "reference"))
        found[f"{name} latency"] = verdicts.slowdown(*pair)
    # Servers that slow the machine down would otherwise excuse their own latency.
    cpu = shown("CPU time", [sum(it["cpu"].values()) for it in samples])
    found["CPU time"] = verdicts.growth(cpu, 0, verdicts.TIME_FACTOR)
    return [f"{what} {fault}" for what, faults in found.items() for fault in faults]


def judge(site: Site, schedule: Schedule) -> Faults:
    seen = schedule.client.seen
    say(f"the application saw: {errors(seen)}")
    figure(f"{site.name}: planned stops and crashes", sum(len(it.lives) for it in site.machines))
    figure(f"{site.name}: single writes", len(seen["latency"]))
    for name, statistic in ("median", median), ("p99", p99):
        figure(f"{site.name}: {name} single write, ms", 1000 * statistic(seen["latency"]))
    figure(f"{site.name}: slowest single write, s", max(seen["latency"]), SLOWEST_WRITE_SECONDS)
    for machine in site.machines:
        machine.end_life(stops=False)
    lives = [life for machine in site.machines for life in machine.lives]
    kept = [it.get("revisions", {}).get("kept") for it in schedule.samples]
    cuts = {
        f"cuts in the history by the {it.name}": verdicts.shortened_history(kept, schedule.spans[it.name])
        for it in schedule.incidents
    }
    return {
        **cuts,
        "incidents that no member felt": sorted(schedule.unfelt),
        "quantities that did not level off": judge_levels(site, schedule.samples),
        "unexpected exits": verdicts.unexpected_exits(lives),
        **schedule.faults,
        **site.judge(seen, len(schedule.samples) * schedule.options.daily),
        "hosts that ran out of memory": verdicts.memory_kills(
            {it.name: it.count_memory_kills() for it in site.machines}
        ),
    }


def save(site: Site, schedule: Schedule) -> None:
    if schedule.samples:
        (OUTPUT / f"{site.name}.json").write_text(json.dumps(schedule.samples))
        days = schedule.samples + [{}] * (7 * schedule.weeks - len(schedule.samples))
        (OUTPUT / f"{site.name}.svg").write_text(plot.draw(days, schedule.spans))
    for machine in site.machines:
        (OUTPUT / f"{machine.name}.log").write_text(machine.journal())
    say(f"the plot, the samples and the journals are in {OUTPUT}")


def run(lab: Lab, name: str, options: argparse.Namespace) -> Faults:
    options = copy.copy(options)
    for option in ("weeks", "daily", "day_seconds"):
        setattr(options, option, getattr(options, option) or getattr(SITES[name], option))
    # The reference for the latency needs the same kind of disk as the members.
    give_disk(lab, APPLICATION, options.disk_mib)
    lab.up(APPLICATION, LEAKER)
    for path in OUTPUT / "client", Path(__file__).with_name("issue.sh"):
        shutil.copy(path, lab.shared)
    site = SITES[name](lab, options.disk_mib, options.day_seconds)
    renewals = Renewals(lab, site.renew, 30 * options.day_seconds)
    schedule = Schedule(site, renewals, options)
    days, start = 7 * schedule.weeks, time.monotonic()
    with ThreadPoolExecutor() as pool:
        renewing = pool.submit(renewals.run)

        def expired() -> int:
            if renewing.done():
                renewing.result()
            return renewals.expired

        try:
            for day in range(days):
                schedule.pass_day(day)
                expired()
            figure(f"{name}: {days} days, minutes", (time.monotonic() - start) / 60)
            wait_for("a month's certificates to expire", lambda: expired() >= days // 30, 1, 300)
            figure(f"{name}: renewals after which the old certificates expired", expired())
            schedule.await_members()
            schedule.client.finish()
            return judge(site, schedule)
        finally:
            renewals.ending.set()
            figure(f"{name}: the hosts' CPU time, minutes", lab.cpu_seconds() / 60)
            save(site, schedule)


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bin/campaign year")
    parser.add_argument("sites", nargs="*", default=list(SITES))
    numbers = {
        "weeks": (None, 13, 104),
        "daily": (None, 100, 1_000_000),
        "batch": (125, 1, 128),
        "day-seconds": (None, 1, 300),
        "disk-mib": (1024, 512, 65_536),
        "leaked-keys": (700_000, 0, 10_000_000),
    }
    for name, (default, _, _) in numbers.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    for name, (_, least, most) in numbers.items():
        value = getattr(options, name.replace("-", "_"))
        if value is not None and not least <= value <= most:
            parser.error(f"--{name} takes {least} to {most}")
    if not set(options.sites) <= set(SITES):
        parser.error(f"the parts are {' and '.join(SITES)}")
    return options


def main() -> None:
    options, has_failed = read_options(), False
    for name in options.sites:
        with Lab(f"year-{name}") as lab:
            for what, faults in run(lab, name, options).items():
                figure(f"{name}: {what}", len(faults), 0)
                for fault in faults[:20]:
                    say(f"  {fault}")
                    has_failed = True
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
