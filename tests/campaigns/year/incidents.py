"""Other programs that take one member's disk or memory for a while."""

import re

from year.machines import MEMORY_MIB, MIB, Machine

# What the other program leaves to the kernel and to the page cache, so that nothing is killed.
SPARED_MIB = 36
# What the other program leaves of the disk space that a member frees. The disk then still counts as full,
# because the member's reserve is at least 32 MiB.
SPARED_DISK_MIB = 24


class FullDisk:
    name = "full disk"

    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    def begin(self) -> None:
        # The call fails, but keeps the space that it has got.
        self.machine.run(f"mkdir /var/other; ! fallocate -l {self.machine.disk_mib}M /var/other/first")

    def persist(self) -> None:
        """Takes what the member has freed, because it can end the shortage by removing its garbage."""
        self.machine.run(
            f"""mib=$(($(df -m --output=avail /var | tail -1) - {SPARED_DISK_MIB}))
            ((mib <= 0)) || fallocate -l ${{mib}}M /var/other/$EPOCHSECONDS || true"""
        )

    def is_felt(self, metrics: dict[str, float]) -> bool:
        return bool(metrics.get("gryadka_disk_full"))

    def end(self) -> None:
        self.machine.run("rm -r /var/other")


class FullMemory:
    name = "full memory"

    def __init__(self, machine: Machine) -> None:
        self.machine = machine

    def begin(self) -> None:
        statistics = (self.machine.cgroup("memory") / "memory.stat").read_text()
        held = sum(map(int, re.findall(r"^total_(?:rss|shmem) (\d+)", statistics, re.MULTILINE)))
        taken = (MEMORY_MIB - SPARED_MIB) * MIB - held
        self.machine.run(f"mount -t tmpfs -o size={taken} other /mnt; fallocate -l {taken} /mnt/other")

    def persist(self) -> None:
        """Taking more could get the member killed."""

    def is_felt(self, metrics: dict[str, float]) -> bool:
        """Whether the member holds more than its target, by what is left on its own host."""
        live, history, target = (
            metrics.get(f'gryadka_room_{it}_bytes{{limit="memory"}}', 0)
            for it in ("live", "history", "target")
        )
        return live + history > target

    def end(self) -> None:
        self.machine.run("umount /mnt")


Incident = FullDisk | FullMemory
