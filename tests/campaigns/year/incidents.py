"""Other programs that take one member's disk or memory for a few days."""

import re

from harness import wait_for
from year.machines import MEMORY_MIB, MIB, Machine
from year.sites import EtcdSite

# What the other program leaves to the kernel and to the page cache, so that nothing is killed.
SPARED_MIB = 40


class FullDisk:
    name, symptom = "full disk", "gryadka_disk_full"

    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    def begin(self) -> None:
        self.machine.run("fallocate -l $(df -B1 --output=avail /var | tail -1) /var/other.log")

    def end(self) -> None:
        self.machine.run("rm /var/other.log")


class FullMemory:
    name, symptom = "full memory", "gryadka_memory_low"

    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    def begin(self) -> None:
        statistics = (self.machine.cgroup("memory") / "memory.stat").read_text()
        held = sum(map(int, re.findall(r"^total_(?:rss|shmem) (\d+)", statistics, re.MULTILINE)))
        taken = (MEMORY_MIB - SPARED_MIB) * MIB - held
        self.machine.run(f"mount -t tmpfs -o size={taken} other /mnt; fallocate -l {taken} /mnt/other")

    def end(self) -> None:
        self.machine.run("umount /mnt")


Incident = FullDisk | FullMemory


def await_symptom(site: EtcdSite, incident: Incident) -> None:
    """An incident that the member does not feel would prove nothing."""
    wait_for(incident.symptom, lambda: site.metrics(incident.machine).get(incident.symptom), 1, 60)
