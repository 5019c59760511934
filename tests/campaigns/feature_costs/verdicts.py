"""Turns the costs of the rows into ratios, and judges those."""

from dataclasses import dataclass
from statistics import median

from feature_costs import rows
from feature_costs.row import Row
from feature_costs.rows import large_store
from feature_costs.servers import Cost
from harness import figure

# Shorter CPU times are mostly noise, and count as this much.
CPU_FLOOR_SECONDS = 0.01
MAX_GROWTH = 15
# At least this many of the features must reach this ratio.
ROWS_WELL_AHEAD, WELL_AHEAD = 35, 2
# The least ratio of each row that has one. A renewal is a replicated write here, but not in etcd, so
# only bursts of them can keep up. Beside Redis, only the three basic commands have a goal.
SINGLE_RENEWALS = {"lease-keepalive", "members-lease-keepalive"}
LEAST_RATIOS = {it.name: 1.0 for it in rows.FEATURES + rows.VARIANTS if it.name not in SINGLE_RENEWALS}
LEAST_RATIOS |= dict.fromkeys(["redis-set-nx", "redis-get", "redis-eval-unlock"], 0.8)
# The highest value of a row's other figures at the large size, and the highest ratio to etcd's.
MAX_FIGURES = {
    "large-compaction": {large_store.ELECTIONS: 0, large_store.FAILURES: 0, large_store.DISK_LEFT: 0.6},
}
MAX_FIGURE_RATIOS = {
    "large-catch-up": {large_store.CATCH_UP: 0.5, large_store.LONGEST_PUT: 0.15},
    "large-defragment": {large_store.DISK_PER_LIVE_BYTE: 0.55},
}


def quotient(dividends: list[Cost], divisors: list[Cost]) -> float:
    """The median of the quotients within each round, which cancels out the drift of the machine."""
    return median(
        max(dividend.cpu_seconds, CPU_FLOOR_SECONDS) / max(divisor.cpu_seconds, CPU_FLOOR_SECONDS)
        for dividend, divisor in zip(dividends, divisors, strict=True)
    )


@dataclass
class Result:
    """What a row has cost in each round, by size."""

    row: Row
    ours: dict[int, list[Cost]]
    theirs: dict[int, list[Cost]]

    def ratio(self, size: int | None = None) -> float:
        """Their CPU time over ours. The goals apply to the large size, which is the default."""
        size = size or self.row.sizes[1]
        return quotient(self.theirs[size], self.ours[size])

    def growth(self, side: dict[int, list[Cost]]) -> float:
        usual, large = self.row.sizes
        return quotient(side[large], side[usual])


def judge_figures(result: Result) -> None:
    """Prints what a row has recorded besides its cost. An election or a failure in any round counts."""
    row, large = result.row.name, result.row.sizes[1]
    for name in result.ours[large][0].figures:
        ours, theirs = ([it.figures[name] for it in side[large]] for side in (result.ours, result.theirs))
        summary = max(ours) if name in (large_store.ELECTIONS, large_store.FAILURES) else median(ours)
        figure(f"{row}: {name}", summary, MAX_FIGURES.get(row, {}).get(name))
        if goal := MAX_FIGURE_RATIOS.get(row, {}).get(name):
            ratio = median(own / other for own, other in zip(ours, theirs, strict=True))
            figure(f"{row}: {name}, as a share of etcd's", ratio, goal)


def judge(results: list[Result]) -> None:
    """Prints a figure for each goal, and one more for each row that misses its own."""
    behind = [it for it in results if it.ratio() < LEAST_RATIOS.get(it.row.name, 0)]
    growing = [it for it in results if it.growth(it.ours) > MAX_GROWTH]
    figure("rows below their least ratio", len(behind), 0)
    for it in behind:
        figure(f"{it.row.name}: ratio, which should be {LEAST_RATIOS[it.row.name]:g} or more", it.ratio())
    figure(f"rows that grow more than {MAX_GROWTH}-fold", len(growing), 0)
    for it in growing:
        figure(f"{it.row.name}: growth", it.growth(it.ours))
    for it in results:
        judge_figures(it)
    features = [it for it in results if any(it.row.name == row.name for row in rows.FEATURES)]
    short = sum(it.ratio() < WELL_AHEAD for it in features)
    figure(f"of {len(features)} features, those below {WELL_AHEAD}", short, len(rows.FEATURES) - ROWS_WELL_AHEAD)
