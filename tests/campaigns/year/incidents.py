"""Other programs that take one member's disk or memory for a while."""

import re

from year.machines import MEMORY_MIB, MIB, Machine

# What the other program leaves to the kernel and to the page cache, so that nothing is killed.
SPARED_MIB = 36


class FullDisk:
    name = "full disk"

    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    def begin(self) -> None:
        # The call fails, but keeps the space that it has got.
        self.machine.run(f"! fallocate -l {self.machine.disk_mib}M /var/other.log")

    def is_felt(self, metrics: dict[str, float]) -> bool:
        return bool(metrics.get("gryadka_disk_full"))

    def end(self) -> None:
        self.machine.run("rm /var/other.log")


class FullMemory:
    name = "full memory"

    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    def begin(self) -> None:
        statistics = (self.machine.cgroup("memory") / "memory.stat").read_text()
        held = sum(map(int, re.findall(r"^total_(?:rss|shmem) (\d+)", statistics, re.MULTILINE)))
        taken = (MEMORY_MIB - SPARED_MIB) * MIB - held
        self.machine.run(f"mount -t tmpfs -o size={taken} other /mnt; fallocate -l {taken} /mnt/other")

    def is_felt(self, metrics: dict[str, float]) -> bool:
        """Whether the member would discard history if it judged by its own host alone."""
        live, history, target = (
            metrics.get(f'gryadka_room_{it}_bytes{{limit="memory"}}', 0)
            for it in ("live", "history", "target")
        )
        return live + history > target

    def end(self) -> None:
        self.machine.run("umount /mnt")


Incident = FullDisk | FullMemory
