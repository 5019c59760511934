"""The events, and the exceptions that their rows have.

An event ends when its cause is over: the host is back, or the right certificate is in place. It
never restarts or repairs a member to help it.
"""

import math
import os
import shutil
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from containers import run
from harness import wait_for
from ordinary_events.sites import RESTART_SECONDS, EtcdSite, mount_volume
from ordinary_events.trial import Trial
from ordinary_events.verdicts import Allowance, Rule

BOOT_SECONDS = 3
PAUSE_SECONDS = 5
# How long a mistake lasts. A member notices new certificates or a missing directory well within it.
MISTAKE_SECONDS = 10
QUOTA = 20_000_000


@dataclass(frozen=True)
class Event:
    happen: Callable[[Trial], None]
    # The exceptions of its two rows.
    alone: Allowance | None = None
    one_down: Allowance | None = None
    # CASPaxos has no quota, so it skips an event that sets one.
    quota: int | None = None


def reboot(trial: Trial) -> None:
    site, node = trial.site, trial.victim
    site.stop(node, how=signal.SIGTERM)
    site.set_link(node, "down")
    time.sleep(BOOT_SECONDS)
    site.set_link(node, "up")
    site.start(node)


def kill_during_large_writes(trial: Trial) -> None:
    """The supervisor starts the member again."""
    with trial.load("large"):
        wait_for("large writes", lambda: sum(not failed for _, failed in trial.requests("large")) >= 10, 0.02, 30)
        trial.site.processes[trial.victim].kill()
    time.sleep(RESTART_SECONDS)


def rolling_restart(trial: Trial) -> None:
    """It goes on as soon as the restarted member reports that it is ready."""
    site = trial.site
    for node in sorted(trial.live, key=lambda it: it != trial.victim):
        site.stop(node, how=signal.SIGTERM)
        site.start(node)
        wait_for("/readyz", partial(site.is_ready, node), seconds=30)


def renewal(trial: Trial) -> None:
    for node in trial.site.nodes:
        trial.site.renew(node)


def bad_renewal(trial: Trial, **mistake: Any) -> None:
    """Every member gets the same kind of bad certificate, and later a good one."""
    trial.site.create_authority("other-ca")
    for node in trial.site.nodes:
        trial.site.renew(node, **mistake)
    time.sleep(MISTAKE_SECONDS)
    renewal(trial)


def deleted_directory(trial: Trial) -> None:
    # The member may create a file meanwhile.
    data = trial.site.data(trial.victim)
    while data.exists():
        shutil.rmtree(data, ignore_errors=True)
    time.sleep(MISTAKE_SECONDS)


def moved_directory(trial: Trial) -> None:
    """The directory of a running member is moved away, and later back."""
    data = trial.site.data(trial.victim)
    elsewhere = data.rename(data.with_name("elsewhere"))
    time.sleep(MISTAKE_SECONDS)
    elsewhere.rename(data)


def moved_volume(trial: Trial) -> None:
    """A stopped member's files are copied to a new file system, which takes the place of the old one."""
    site, node = trial.site, trial.victim
    new = site.volume(node).with_name("new")
    mount_volume(new)
    site.stop(node, how=signal.SIGTERM)
    run("cp --archive", site.data(node), new)
    run("umount", site.volume(node))
    run("mount --bind", new, site.volume(node))
    site.start(node)


def new_address(trial: Trial) -> None:
    trial.site.stop(trial.victim, how=signal.SIGTERM)
    trial.site.change_address(trial.victim)
    trial.site.start(trial.victim)


def paused_host(trial: Trial) -> None:
    """As with a suspended virtual machine, not even the host's kernel responds."""
    site, node = trial.site, trial.victim
    site.processes[node].send_signal(signal.SIGSTOP)
    site.set_link(node, "down")
    time.sleep(PAUSE_SECONDS)
    site.set_link(node, "up")
    site.processes[node].send_signal(signal.SIGCONT)


def nearly_full_quota(trial: Trial, other_writer: str) -> None:
    """The client's user fills 88% of the quota, the members restart, and it adds another 3%."""
    site = trial.site
    assert isinstance(site, EtcdSite)

    def add(node: int, count: int, size: int) -> bool:
        return site.put("app", node, {os.urandom(8).hex(): os.urandom(size) for _ in range(count)})

    def is_nearly_full() -> bool:
        if int(site.status(trial.victim)["dbSize"]) >= 0.88 * QUOTA:
            return True
        add(trial.victim, 20, 10_000)
        return False

    wait_for("88% of the quota to be used", is_nearly_full, 0.02, 60)
    rolling_restart(trial)
    for node in trial.live:
        wait_for(f"a write of {other_writer}", partial(site.put, other_writer, node, {"note": b"v"}), seconds=20)
    # If these are rejected, so are the steady client's writes.
    for turn in range(60):
        add(trial.live[turn % len(trial.live)], 10, 1000)
        time.sleep(0.05)


def any_cost(rule: Rule) -> Allowance:
    return Allowance(rule, seconds=math.inf, operator=True)


# tests/README.md lists the exceptions, with their reasons.
EVENTS = {
    "reboot": Event(reboot),
    "kill": Event(kill_during_large_writes, one_down=any_cost(Rule.LOST_WRITES)),
    "rolling-restart": Event(rolling_restart),
    "renewal": Event(renewal),
    "wrong-usage": Event(partial(bad_renewal, usages="serverAuth")),
    "wrong-name": Event(partial(bad_renewal, host="other")),
    "wrong-issuer": Event(partial(bad_renewal, issuer="other-ca")),
    "key-not-copied": Event(partial(bad_renewal, has_key=False)),
    "deleted-directory": Event(
        deleted_directory,
        alone=Allowance(Rule.OWN_DIRECTORY, operator=True),
        one_down=any_cost(Rule.OWN_DIRECTORY),
    ),
    "moved-directory": Event(moved_directory, one_down=Allowance(Rule.OWN_DIRECTORY, seconds=MISTAKE_SECONDS)),
    "moved-volume": Event(moved_volume),
    "new-address": Event(new_address),
    "paused-host": Event(paused_host),
    "full-quota": Event(partial(nearly_full_quota, other_writer="root"), quota=QUOTA),
    "shared-quota": Event(
        partial(nearly_full_quota, other_writer="batch"),
        alone=any_cost(Rule.SHARES),
        one_down=any_cost(Rule.SHARES),
        quota=QUOTA,
    ),
}
