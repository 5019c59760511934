"""Runs the rows on both sides, and prints their table. See `bin/campaign feature-costs --help`."""

import argparse
import os
import random
import shutil
import sys
import tempfile
import traceback
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatch
from pathlib import Path
from statistics import median

from feature_costs import rows
from feature_costs.row import Row
from feature_costs.servers import Cost, Site
from feature_costs.verdicts import Result, judge
from harness import say, workspace

HEADING = f"""{"":50} {"CPU seconds":>15} {"":6} {"wall seconds":>15} {"peak MiB":>13} {"growth":>13}
{"row":30} {"size":>6} {"":12}    ours  theirs  ratio    ours  theirs   ours theirs   ours theirs"""


def groups(selected: list[Row]) -> list[list[Row]]:
    """Splits the rows into lists that run on the same servers."""
    found = defaultdict(list)
    for row in selected:
        found[(row.setup, row.usual_size) if row.shares_servers else row].append(row)
    return list(found.values())


def run_group(group: list[Row], size: int, site: Site) -> Iterator[Cost]:
    """Both sides get the same values."""
    random.seed(size)
    with site:
        group[0].setup(site, size)
        for row in group:
            site.cost, site.figures = None, {}
            row.work(site, size)
            assert site.cost, f"{row.name} measures nothing"
            yield site.cost
    shutil.rmtree(site.directory)


def compare(group: list[Row], parent: Path, options: argparse.Namespace) -> list[Result]:
    """The sides take turns, and each run has new servers."""
    results = [Result(row, defaultdict(list), defaultdict(list)) for row in group]
    for size in group[0].sizes * options.rounds:
        for is_ours in (True, False):
            name = f"{group[0].name}-{size}-{'ours' if is_ours else 'theirs'}-"
            site = Site(Path(tempfile.mkdtemp(prefix=name, dir=parent)), is_ours, options.etcd)
            for result, cost in zip(results, run_group(group, size, site), strict=True):
                (result.ours if is_ours else result.theirs)[size].append(cost)
    return results


def table_lines(result: Result) -> str:
    row, sides = result.row, (result.ours, result.theirs)

    def line(size: int) -> str:
        def medians(field: str, form: str) -> str:
            return " ".join(f"{median(getattr(it, field) for it in side[size]):{form}}" for side in sides)

        return (
            f"{row.name:30} {size:6} {row.unit:12} {medians('cpu_seconds', '7.3f')} {result.ratio(size):6.2f}"
            f" {medians('wall_seconds', '7.2f')} {medians('peak_mib', '6.0f')}"
        )

    return "\n".join(map(line, row.sizes)) + "".join(f" {result.growth(it):6.1f}" for it in sides)


def sweep(selected: list[Row], options: argparse.Namespace) -> None:
    results: list[Result] = []
    failed: list[str] = []
    with workspace() as directory:
        # `gryadkactl` keeps files there during a restore or a revert.
        os.environ["XDG_STATE_HOME"] = str(directory)
        say(HEADING)
        for group in groups(selected):
            try:
                compared = compare(group, directory, options)
            except Exception:  # noqa: BLE001 - The other rows are still worth measuring.
                traceback.print_exc()
                failed += [row.name for row in group]
            else:
                say("\n".join(map(table_lines, compared)))
                results += compared
        judge(results)
        if failed:
            sys.exit(f"these rows, or one that shares their servers, have failed: {', '.join(failed)}")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("etcd", type=Path)
    parser.add_argument("--rows", nargs="+", default=["*"])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=int, default=1)
    parser.add_argument("--list", action="store_true")
    options = parser.parse_args()
    if min(options.rounds, options.scale) < 1:
        parser.error("--rounds and --scale must be at least 1")
    for pattern in options.rows:
        if not any(fnmatch(row.name, pattern) for row in rows.ALL):
            parser.error(f"no row matches {pattern}; --list names them")
    selected = [row for row in rows.ALL if any(fnmatch(row.name, it) for it in options.rows)]
    selected = [replace(row, usual_size=row.usual_size * options.scale) for row in selected]
    if options.list:
        for row in selected:
            say(f"{row.name:30} {row.usual_size:6} {row.unit:12} {row.work.__doc__ or ''}".rstrip())
    else:
        sweep(selected, options)


if __name__ == "__main__":
    main()
