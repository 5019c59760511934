"""Where a campaign may create control groups."""

import re
from pathlib import Path


def own_cgroup(controller: str) -> Path:
    groups = Path("/proc/self/cgroup").read_text()
    if v1 := re.search(rf":{controller}(,\w+)?:/(.*)", groups):
        return Path("/sys/fs/cgroup") / controller / v1[2]
    return Path("/sys/fs/cgroup") / groups.partition("0::/")[2].strip()
