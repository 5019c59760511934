"""The control groups that limit a campaign's servers."""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp


def own_cgroup(controller: str) -> Path:
    groups = Path("/proc/self/cgroup").read_text()
    if v1 := re.search(rf":{controller}(,\w+)?:/(.*)", groups):
        return Path("/sys/fs/cgroup") / controller / v1[2]
    return Path("/sys/fs/cgroup") / groups.partition("0::/")[2].strip()


@contextmanager
def memory_group(parent: Path, mib: int) -> Iterator[Path]:
    """A new group with this much memory and no swap."""
    group = Path(mkdtemp(prefix="gryadka-flood-", dir=parent))
    try:
        limits = {
            "memory.max": mib << 20,
            "memory.swap.max": 0,
            "memory.limit_in_bytes": mib << 20,
            "memory.memsw.limit_in_bytes": mib << 20,
        }
        present = [name for name in limits if (group / name).exists()]
        if not present:
            sys.exit(f"the children of {parent} have no memory controller; pass --cgroup")
        for name in present:
            (group / name).write_text(str(limits[name]))
        yield group
    finally:
        group.rmdir()


def entering(group: Path) -> list[str]:
    """The words before a command that run it in this group."""
    return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
