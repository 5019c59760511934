"""What happens on each day. A day ends once its writes are acknowledged, however long that takes."""

import time
from argparse import Namespace
from collections import Counter
from statistics import median

from harness import figure, p99, say
from hosts.guides import OPERATOR
from year.certificates import Renewals
from year.clients import Client, Report
from year.incidents import FullDisk, FullMemory, Incident
from year.sites import EtcdSite, Faults, Site
from year.verdicts import wrong_leak

APPLICATION, LEAKER = 5, 6
# A leak that stops the application also stops the calendar, so it is then ended, as a fault.
LEAK_PATIENCE_SECONDS = 60
INCIDENT_SECONDS = 30
# A member's caches shrink with its memory, so it feels a shortage only if it has this much live data.
BALLAST_KEYS = 150_000
# A day's measurements, by quantity and then by the name of a line in its plot.
Sample = dict[str, dict[str, float]]


class Schedule:
    def __init__(self, site: Site, renewals: Renewals, options: Namespace) -> None:
        self.site, self.renewals, self.options = site, renewals, options
        self.weeks = options.weeks
        self.outage = self.weeks * 2 // 5 + 1
        leak_start = 7 * (self.outage + 4)
        leak_days = 7 * (self.weeks // 13) if site.name == "etcd" else 0
        self.leak_days = range(leak_start, leak_start + leak_days)
        self.spans = {
            "outage": range(7 * self.outage, 7 * self.outage + 14),
            "lost disk": range(leak_start - 7, leak_start - 6),
            "leak": self.leak_days,
        }
        self.incidents: list[Incident] = []
        if site.name == "etcd":
            self.incidents = [FullDisk(site.members[1]), FullMemory(site.members[0])]
        # The shortage of memory follows the year, because its ballast would change the levels.
        for incident, week in zip(self.incidents, (self.weeks // 10, self.weeks + 1), strict=False):
            self.spans[incident.name] = range(7 * week + 2, 7 * week + 3)
        self.year_days = 7 * self.weeks
        # The history is judged until a week after each incident.
        self.days = max([self.year_days, *(self.spans[it.name].stop + 7 for it in self.incidents)])
        self.unfelt = {it.name for it in self.incidents}
        self.client = Client(site.lab, APPLICATION, site.name)
        self.leak: Client | None = None
        self.ballast: Client | None = None
        self.faults: Faults = {}
        self.samples: list[Sample] = []

    def await_members(self) -> None:
        """Like any rolling restart, the schedule takes a member away only while all are serving."""
        self.site.lab.run(OPERATOR, self.site.shell + "gryadkactl status --wait 5m")

    def begin_week(self, week: int) -> None:
        members = self.site.members
        if week - self.outage not in (1, 2):
            self.await_members()
        # Restarts would hide a slow leak, so the third member and the archive soon get no more.
        turns = self.site.machines if week < self.weeks // 5 - 1 else members[:2]
        with self.renewals.hosts_up:
            match week - self.outage:
                case 0:
                    members[0].stop()
                case 1:
                    pass
                case 2:
                    members[0].start()
                case 3:
                    members[1].crash(loses_disk=True)
                case _ if week % 3 == 0:
                    turns[week % len(turns)].crash()
                case _:
                    turns[week % len(turns)].restart()

    def pass_day(self, day: int) -> None:
        start, seconds = time.monotonic(), self.options.day_seconds
        count = self.options.daily
        self.client.order(day=day, count=count, batch=self.options.batch, seconds=seconds)
        if day in self.leak_days[:1]:
            self.leak = Client(self.site.lab, LEAKER, "leak")
        if self.leak:
            self.leak.order(count=self.options.leaked_keys // len(self.leak_days), seconds=seconds)
        if day % 7 == 0:
            self.begin_week(day // 7)
        if day == self.year_days:
            self.ballast = Client(self.site.lab, LEAKER, "leak")
            self.ballast.order(count=BALLAST_KEYS, seconds=seconds)
            self.ballast.report()
        self.site.rotate_logs()
        for incident in self.incidents:
            if day in self.spans[incident.name] and isinstance(self.site, EtcdSite):
                self.cause(incident, self.site)
        if self.leak:
            self.leak.report()
            if day == self.leak_days[-1] or not self.client.is_done_within(LEAK_PATIENCE_SECONDS):
                self.leak.finish()
                say(f"the leak ends on day {day}: {errors(self.leak.seen)}")
                keys = sum(self.leak.seen["leaked"])
                figure("etcd: leaked keys, thousands", keys / 1000)
                self.faults["faults around the leak"] = wrong_leak(
                    keys, self.leak.seen["errors"], self.leak_days[-1] - day
                )
                self.leak = None
        self.record(day, self.client.report())
        time.sleep(max(0, start + seconds - time.monotonic()))

    def finish(self) -> None:
        self.await_members()
        for client in filter(None, (self.client, self.ballast)):
            client.finish()
        self.site.await_expiries()

    def cause(self, incident: Incident, site: EtcdSite) -> None:
        """It lasts by the clock, because a full member slows the calendar down."""
        with self.renewals.hosts_up:
            assert not incident.is_felt(site.metrics(incident.machine)), "the shortage began too early"
            incident.begin()
            end = time.monotonic() + INCIDENT_SECONDS
            while time.monotonic() < end:
                time.sleep(3)
                if incident.is_felt(site.metrics(incident.machine)):
                    self.unfelt.discard(incident.name)
                incident.persist()
            incident.end()
        say(f"the {incident.name} has ended; the member felt it: {incident.name not in self.unfelt}")

    def record(self, day: int, report: Report) -> None:
        sample: Sample = self.site.history()
        for machine in self.site.machines:
            for quantity, value in machine.sample().items():
                sample.setdefault(quantity, {})[machine.name] = value
        for kind in ("latency", "reference"):
            if times := report.get(kind):
                sample[kind] = {"median": 1000 * median(times), "p99": 1000 * p99(times)}
        self.samples.append(sample)
        if day % 7 == 6:
            parts = (f"{k} {'/'.join(f'{v:.3g}' for v in it.values())}" for k, it in sample.items())
            say(f"{time.strftime('%T')} week {day // 7 + 1}: {', '.join(parts)}")


def errors(seen: Report) -> str:
    common = Counter(it.rsplit(": ", 1)[-1] for it in seen["errors"]).most_common(6)
    return "; ".join(f"{count} times {text!r}" for text, count in common) or "no errors"
