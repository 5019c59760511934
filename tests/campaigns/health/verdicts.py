"""Which responses of the probes, and which alerts, are wrong in a state."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from health.probes import ALARMS, GRPC, HEALTH_BUT_SPACE, LIVE, READY, STATUS, Reading
from health.states import State

# Operators must still reach a full cluster, to delete keys.
GREEN_WHEN_FULL = (LIVE, READY, HEALTH_BUT_SPACE)
WARNINGS = {"quota_low", "disk_low", "safety_copy", "certificates"}
BLAME_THE_QUORUM = {"NoQuorum", "NoLeader", "UnknownOutcomes"}
# These look back over minutes, so they outlast a state.
LINGERING = {"MemoryExhausted", "HistoryShort", "SlowDisk"}


@dataclass(frozen=True)
class Meaning:
    """Why these probes may have this color although the put says otherwise."""

    text: str
    probes: tuple[str, ...]
    is_green: bool
    # It gets the state, and whether the member is the harmed one.
    applies: Callable[[State, bool], bool]


# etcd shares each of them, and docs/reference/health.md describes them.
MEANINGS = (
    Meaning("liveness is about the process", (LIVE, GRPC), True, lambda *_: True),
    Meaning("a full member stays ready", GREEN_WHEN_FULL, True, lambda it, _: it.lacks_space),
    Meaning("alarms are about space", (ALARMS,), True, lambda it, _: not it.lacks_space),
    Meaning("only voters are ready", (READY, STATUS), False, lambda it, harmed: it.has_non_voter and harmed),
)


def meaning(state: State, is_harmed: bool, probe: str, is_green: bool) -> Meaning | None:
    matches = (it for it in MEANINGS if probe in it.probes and it.is_green == is_green)
    return next((it for it in matches if it.applies(state, is_harmed)), None)


def wrong_probes(state: State, is_harmed: bool, reading: Reading) -> dict[str, str]:
    wrong, is_cluster_full = {}, state.lacks_space and not state.serves
    for probe, result in reading.probes.items():
        if reading.contradicts(probe):
            if not meaning(state, is_harmed, probe, bool(result.is_green)):
                wrong[probe] = "is green while it fails" if result.is_green else "is red while it serves"
        elif is_cluster_full and probe in GREEN_WHEN_FULL and not result.is_green:
            wrong[probe] = "is red on a full cluster"
    return wrong


def wrong_puts(state: State, harmed: str | None, readings: dict[str, Reading]) -> Iterator[str]:
    """With any of these, the cluster is not in the state."""
    for name, reading in readings.items():
        if not state.serves and reading.put.is_green:
            yield f"{name}: puts should fail"
        if state.serves and (name != harmed or state.is_harmless) and not reading.serves:
            yield f"{name}: it should serve"


def wrong_causes(state: State, readings: dict[str, Reading]) -> Iterator[str]:
    if state.warning and not any(state.warning in it.causes for it in readings.values()):
        yield f"no member warns of {state.warning}"
    for name, reading in readings.items():
        if reading.serves:
            allowed = WARNINGS if state.alerts else set()
            if reading.causes - allowed:
                yield f"{name}: it serves, but shows {', '.join(sorted(reading.causes - allowed))}"
        elif reading.probes and state.faults and reading.causes.isdisjoint(state.faults):
            yield f"{name}: the cause should be {' or '.join(state.faults)}"


def wrong_alerts(state: State, alerts: dict[str, str]) -> Iterator[str]:
    """`alerts` has their severities, in the order in which they fire."""
    if not state.alerts:
        if unexpected := [it for it in alerts if it not in LINGERING]:
            yield f"there should be no alert, but there is {', '.join(unexpected)}"
    elif next(iter(alerts), None) not in state.alerts:
        yield f"the first alert should be {' or '.join(state.alerts)}"
    if not state.serves and "critical" not in alerts.values():
        yield "all puts fail, but no alert is critical"
    if state.lacks_space and (blaming := BLAME_THE_QUORUM.intersection(alerts)):
        yield f"space is short, but there is {', '.join(sorted(blaming))}"
