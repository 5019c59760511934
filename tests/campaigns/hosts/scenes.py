"""Runs each scene of `bin/campaign real-hosts` on new hosts."""

import importlib
import sys
import time
import traceback

from harness import figure, say
from hosts.lab import Lab


def main(names: list[str]) -> None:
    failed = []
    for name in names:
        start = time.monotonic()
        with Lab(name) as lab:
            try:
                importlib.import_module(f"hosts.{name}").run(lab)
            except Exception:  # noqa: BLE001 # The other scenes go on.
                say(traceback.format_exc())
                failed.append(name)
            else:
                figure(f"{name}: the scene, s", round(time.monotonic() - start))
                figure(f"{name}: the hosts' CPU time, s", lab.cpu_seconds())
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main(sys.argv[1:])
