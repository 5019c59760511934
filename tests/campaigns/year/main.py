"""Runs `bin/campaign year`. docs/lab/long-runs.md has the results, and what they do not show.

The numbers below hold for the default options, which `bin/campaign year --help` lists.

The installation
----------------
The campaign types the commands of docs/etcd/three-hosts.md. Each member and the archive has a
host with 512 MiB of memory and a 1 GiB ext4 disk. The memory also holds systemd and the page cache.
The disk is /var, so it also holds the audit log and the journal.

A day is 82,500 writes. It takes at least 6 s, and ends once they are all acknowledged, so a busy
machine only makes the year longer. The shipped settings stay, apart from these periods:

- The archive keeps 84 s instead of 72 hours.
- The members are scrubbed and compared every 168 s instead of daily.
- logrotate runs on each day of the campaign.
- Certificates last 240 s instead of two years, and the guide's commands renew them every 180 s.

The load
--------
The application uses etcd's Go client, with a certificate.

- Eight writers put 125 keys in each transaction, over 10,000 keys with values of 64 bytes. So the
  year has 30 million versions, but only about 300,000 revisions.
- One more writer puts single keys, and gives the latency. A watch follows those keys all year.
- Each day, a new connection takes 24 leases, each with a key and a watch. Half are revoked, and
  half expire.

The weeks
---------
1 to 9     One of the four services restarts each week. Every third time, its whole host is killed.
6          Also, another program fills m2's disk for 30 s, and keeps taking most of what m2 frees.
from 10    Only m1 and m2 restart. Restarts of m3 and the archive would hide a slow leak.
22 and 23  Instead, m1 is stopped, so that it needs a snapshot in week 24.
25         Instead, m2's host is killed, and boots with an empty disk.
26 to 29   Another host leaks connections, watches and leases, and tries to add 700,000 keys with
           names of 192 bytes. It then exits, and its leases expire.
53 to 55   17 more days follow the year, and do not count for its levels. On the first, the leak's host
           adds 150,000 such keys, which stay until the end.
54         Also, another program takes all but 36 MiB of the free memory of m1's host for 30 s.

A member is taken away only once `gryadkactl status --wait` has succeeded.

The checks
----------
- Each transaction compares a version, so a loss shows before it is overwritten. In the end, each
  key's version on each member equals the number of its acknowledged writes, and its value is the
  last one. No single write takes over 30 s, including retries.
- No watch event is repeated, or skipped without a notice of compaction. At least 99% arrive.
- No lease ends early or remains. At least 95% are seen to end.
- From the incidents of weeks 6 and 54 until a week after each, the number of kept revisions stays
  above nine tenths of the previous week's lowest. The member must have reported a full disk, or
  more data and history than the target for its remaining memory.
- The cluster rejects the leak, and the application never gets "database space exceeded". If the
  leak holds up a day by 60 s, the campaign ends it, and fails.
- A member rejects at least twelve old client certificates as expired.
- No host runs out of memory, and no service exits unless it is stopped.
- The archive has no gap. After the data of all members is deleted, it restores every key with its
  value, version and revisions.
- The late levels of memory, disk and descriptors exceed the early ones by at most 15%, plus 8 MiB,
  64 MiB or 4 descriptors.
- The late levels of CPU time, median latency and p99 latency are at most 1.5 times the early ones.

A level is the median of the daily samples in the second or the last fifth of the year. Members are
compared by rank, the largest with the largest, because the leader needs more and may change.

After each single write, the client times a TCP round trip and a synced write of its own. If those
have become slower, the latency may rise by the same factor. This accounts for only a part of a
shortage of CPU, so keep the machine's other load even.

Redis locks
-----------
This part follows docs/gryadka/three-hosts.md for CASPaxos, with `collection.retain_ms` shortened to
6 s. It has 13 weeks with the same restarts, outage and lost disk, and renews the certificates every
60 s. It has no leak and no archive.

96 connections take 3,000 locks a day with `SET NX PX`, release them with a script, and abandon a
tenth. Six of them contend for two locks. All other locks have new names of 187 bytes, which fill
the nodes' caches in the first weeks. No two holds of a lock may overlap, no lock may remain, and a
counter must keep every acknowledged INCR. Processes and levels are checked as above.
"""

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
    year = schedule.samples[: schedule.year_days]
    kept = [it.get("revisions", {}).get("kept") for it in schedule.samples]
    cuts = {
        f"cuts in the history by the {it.name}": verdicts.shortened_history(kept, schedule.spans[it.name])
        for it in schedule.incidents
    }
    return {
        **cuts,
        "incidents that no member felt": sorted(schedule.unfelt),
        "quantities that did not level off": judge_levels(site, year),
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
        days = (schedule.samples + [{}] * schedule.year_days)[: schedule.year_days]
        spans = {name: span for name, span in schedule.spans.items() if span.start < schedule.year_days}
        (OUTPUT / f"{site.name}.svg").write_text(plot.draw(days, spans))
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
    days, start = schedule.days, time.monotonic()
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
            schedule.finish()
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
