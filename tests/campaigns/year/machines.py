"""A small host with one service. It is measured from outside, which costs it nothing."""

import os
import subprocess
from contextlib import suppress
from pathlib import Path

from hosts.lab import Lab
from year.verdicts import Life

MIB = 1 << 20
MEMORY_MIB = 512


def give_disk(lab: Lab, host: int, mib: int) -> None:
    lab.disk(host, "/var", mib)
    # Without direct I/O, the host's memory would also pay for caching the disk's image.
    image = lab.shared.parent / f"node{host}/disk+var.img"
    [device] = subprocess.check_output(["losetup", "-nO", "NAME", "-j", image]).split()
    subprocess.run(["losetup", "--direct-io=on", device], check=True)


class Machine:
    def __init__(self, lab: Lab, host: int, name: str, unit: str, disk_mib: int) -> None:
        self.lab, self.host, self.name, self.unit, self.disk_mib = lab, host, name, unit, disk_mib
        self.lives: list[Life] = []
        self.memory_kills = 0
        self.earlier_journal = ""
        self.counted_cpu = 0.0
        give_disk(self.lab, self.host, self.disk_mib)
        self.boot()

    def cgroup(self, controller: str) -> Path:
        lines = (self.lab.shared.parent / "cgroups").read_text().splitlines()
        pairs = (line.split(" ", 1) for line in lines)
        path = next(path for names, path in pairs if controller in names.split(","))
        return Path(path) / f"node{self.host}"

    def run(self, commands: str) -> str:
        return self.lab.run(self.host, commands)

    def boot(self) -> None:
        """The memory limit is for the whole host, including systemd and the page cache."""
        memory = self.cgroup("memory")
        memory.mkdir()
        (memory / "memory.limit_in_bytes").write_text(str(MEMORY_MIB * MIB))
        (memory / "memory.swappiness").write_text("0")
        # The counter of kills is in the victim's own cgroup, which systemd deletes.
        self.alarm = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        with (memory / "memory.oom_control").open() as control:
            (memory / "cgroup.event_control").write_text(f"{self.alarm} {control.fileno()}")
        self.lab.up(self.host)
        self.run("systemctl stop containerd")
        self.root = Path(f"/proc/{self.lab.script('pid', self.host)}/root")

    def count_memory_kills(self) -> int:
        with suppress(BlockingIOError):
            self.memory_kills += os.eventfd_read(self.alarm)
        return self.memory_kills

    def end_life(self, stops: bool) -> None:
        show = f"systemctl show {self.unit} -P"
        stop = f"systemctl stop {self.unit};" if stops else ""
        said = self.run(f"{show} ActiveState; {show} NRestarts; {stop} {show} Result")
        state, restarts, result = said.split()
        self.lives.append(Life(self.name, state, int(restarts), result))

    def stop(self) -> None:
        self.end_life(stops=True)

    def start(self) -> None:
        self.run(f"systemctl start {self.unit}")

    def restart(self) -> None:
        self.stop()
        self.start()

    def crash(self, loses_disk: bool = False) -> None:
        """Kills the host and boots it again. Starting the service is left to systemd."""
        if loses_disk:
            self.earlier_journal = self.journal()
        self.end_life(stops=False)
        self.count_memory_kills()
        os.close(self.alarm)
        self.counted_cpu -= self.cpu_seconds()
        self.lab.cut(self.host)
        if loses_disk:
            give_disk(self.lab, self.host, self.disk_mib)
        self.boot()

    def journal(self) -> str:
        return self.earlier_journal + self.run(f"journalctl -u {self.unit}") + "\n"

    def cpu_seconds(self) -> float:
        return int((self.cgroup("cpuacct") / "cpuacct.usage").read_text()) / 1e9

    def sample(self) -> dict[str, float]:
        disk = os.statvfs(self.root / "var")
        before, self.counted_cpu = self.counted_cpu, self.cpu_seconds()
        found = {
            "disk": (disk.f_blocks - disk.f_bfree) * disk.f_frsize / MIB,
            "cpu": self.counted_cpu - before,
        }
        # A service that is not running has no sample.
        with suppress(OSError, IndexError, StopIteration):
            group = next(self.cgroup("systemd").glob(f"system.slice/**/{self.unit}.service"))
            process = Path("/proc") / (group / "cgroup.procs").read_text().split()[0]
            kib = (process / "status").read_text().split("RssAnon:")[1].split()[0]
            found |= {"memory": int(kib) / 1024, "descriptors": len(os.listdir(process / "fd"))}
        return found
