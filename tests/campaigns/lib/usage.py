"""What one process uses: CPU time and memory."""

import os
import time
from pathlib import Path


def cpu_seconds(pid: int) -> float:
    """Reads the clock of clock_getcpuclockid(3), because /proc rounds to 10 ms."""
    return time.clock_gettime(~pid << 3 | 2)


def resident_mib(pid: int) -> float:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 2**20


def peak_mib(pid: int) -> int:
    """The most resident memory, or 0 once the process has exited."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int((status.partition("VmHWM:")[2] or "0").split()[0]) >> 10


def reset_peak(pid: int) -> None:
    Path(f"/proc/{pid}/clear_refs").write_text("5")
