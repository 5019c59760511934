"""Compares the Rust API of the workspace with that of earlier releases.

cargo-semver-checks reads one crate and does not follow re-exports into others. It would miss most
of `gryadka::*`, and report an item that moved to another crate as removed. So the rustdoc files of
a version are first merged into one crate, with a module for each library.
"""

import gc
import itertools
import json
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

Json = Any

ROOT = "workspace"
# The fields of rustdoc's format whose integers are item ids.
ID_FIELDS = {"id", "items", "impls", "implementations", "fields", "variants", "tuple", "parent"}
# The exit code of cargo-semver-checks for a completed check that found a break.
INCOMPATIBLE = 100


def renumber(value: Json, new_id: Callable[[int], int], is_id: bool = False) -> Json:
    if isinstance(value, dict):
        return {key: renumber(it, new_id, key in ID_FIELDS) for key, it in value.items()}
    if isinstance(value, list):
        return [renumber(it, new_id, is_id) for it in value]
    return new_id(value) if is_id and isinstance(value, int) else value


def load(file: Path) -> Json:
    """A rustdoc file without the instances of blanket implementations, which are most of it."""
    crate = json.loads(file.read_bytes())
    index = crate["index"]
    blanket = {it["id"] for it in index.values() if it["inner"].get("impl", {}).get("blanket_impl")}
    crate["index"] = {key: it for key, it in index.items() if it["id"] not in blanket}
    for item in crate["index"].values():
        (inner,) = item["inner"].values()
        for field in ("impls", "implementations"):
            if isinstance(inner, dict) and field in inner:
                inner[field] = [it for it in inner[field] if it not in blanket]
    return crate


def merge(directory: Path) -> Json:
    """One rustdoc file for all libraries, in which an item has the same id wherever it is used."""
    crates = {it.stem: load(it) for it in sorted(directory.glob("*.json"))}
    ids: defaultdict[tuple, int] = defaultdict(itertools.count(1).__next__)
    crate_ids: defaultdict[str, int] = defaultdict(itertools.count(1).__next__)
    merged = {**crates["gryadka"], "root": 0, "index": {}, "paths": {}, "external_crates": {}}
    # Other crates refer to an item by its kind and the path of its definition.
    definitions = {
        (it["kind"], *it["path"]): ids[name, int(old)]
        for name, crate in crates.items()
        for old, it in crate["paths"].items()
        if it["crate_id"] == 0
    }

    def add(name: str, crate: Json) -> None:
        owners = {0: 0}
        for old, other in crate["external_crates"].items():
            owners[int(old)] = 0 if other["name"] in crates else crate_ids[other["name"]]
            if owners[int(old)]:
                merged["external_crates"][owners[int(old)]] = other

        def new_id(old: int) -> int:
            summary = crate["paths"].get(str(old))
            if summary is None or summary["crate_id"] == 0:
                return ids[name, old]
            key = (summary["kind"], *summary["path"])
            return definitions.get(key) or ids[key]

        for old, summary in crate["paths"].items():
            owner = owners[summary["crate_id"]]
            path = summary["path"] if owner else [ROOT, *summary["path"]]
            merged["paths"][new_id(int(old))] = {**summary, "crate_id": owner, "path": path}
        for old in crate["index"].values():
            item = renumber({**old, "links": {}, "crate_id": owners[old["crate_id"]]}, new_id)
            # An item's own crate has the complete description.
            if old["crate_id"] == 0 or item["id"] not in merged["index"]:
                merged["index"][item["id"]] = item

    for name, crate in crates.items():
        add(name, crate)
    modules = [merged["index"][ids[name, crate["root"]]] for name, crate in crates.items()]
    for module in modules:
        module["inner"]["module"]["is_crate"] = False
    inner = {"is_crate": True, "is_stripped": False, "items": [it["id"] for it in modules]}
    root = {"id": 0, "name": ROOT, "attrs": [], "docs": None, "inner": {"module": inner}}
    merged["index"][0] = {**modules[0], **root}
    merged["paths"][0] = {"crate_id": 0, "path": [ROOT], "kind": "module"}
    attach_implementations(merged)
    check_reexports(merged)
    return merged


def attach_implementations(api: Json) -> None:
    """Lists an implementation with its type even if another crate of the workspace has it."""
    for item in api["index"].values():
        named = item["inner"].get("impl", {}).get("for", {}).get("resolved_path", {})
        inner = api["index"].get(named.get("id"), {}).get("inner", {})
        definition = inner.get("struct") or inner.get("enum")
        if definition and item["id"] not in definition["impls"]:
            definition["impls"].append(item["id"])


def check_reexports(api: Json) -> None:
    """An unresolved re-export would hide its item from the comparison."""
    for item in api["index"].values():
        use = item["inner"].get("use", {})
        is_own = api["paths"].get(use.get("id"), {}).get("crate_id") == 0
        if is_own and use["id"] not in api["index"]:
            sys.exit(f"cannot resolve the re-export of {use['source']}")


def children(api: Json, module: Json) -> Iterator[tuple[str, Json]]:
    """The public items of a module by name, with re-exports resolved."""
    for item in map(api["index"].get, module["inner"]["module"]["items"]):
        if item["visibility"] != "public":
            continue
        use = item["inner"].get("use")
        target = api["index"].get(use["id"]) if use else item
        if target and use and use["is_glob"]:
            yield from children(api, target) if "module" in target["inner"] else ()
        elif target:
            yield (use or item)["name"], target


def variants(api: Json, path: str) -> tuple[Json, dict[str, int]]:
    """The enum at a public path, and the ids of its variants by name."""
    item = api["index"][api["root"]]
    for name in path.split("::"):
        named = (it for other, it in children(api, item) if other == name)
        item = next((it for it in named if {"module", "enum"} & it["inner"].keys()), None)
        if item is None:
            sys.exit(f"there is no enum {path}")
    enum = item["inner"]["enum"]
    return enum, {api["index"][it]["name"]: it for it in enum["variants"]}


def accepted_variants(manual: Path) -> dict[str, list[str]]:
    """The rows of the manual's table of enums."""
    rows = re.findall(r"^\| `(\w+(?:::\w+)+)` \| (.+) \|$", manual.read_text(), re.MULTILINE)
    return {path: re.findall(r"`(\w+)`", names) for path, names in rows}


def remove_accepted(api: Json, baseline: Json, accepted: dict[str, list[str]]) -> None:
    for path, names in accepted.items():
        (enum, current), (_, former) = variants(api, path), variants(baseline, path)
        for name in names:
            if name not in current or name in former:
                sys.exit(f"the manual lists {path}::{name}, which is not a new variant")
            enum["variants"].remove(current[name])
            del api["index"][current[name]]


def compare(work: Path, baseline: Json, current: Json, is_quiet: bool = False) -> int:
    """The exit code of cargo-semver-checks."""
    command = ["cargo-semver-checks", "semver-checks", "--release-type", "minor"]
    for side, api in (("baseline", baseline), ("current", current)):
        (work / f"{side}.json").write_text(json.dumps(api))
        command += [f"--{side}-rustdoc", str(work / f"{side}.json")]
    output = subprocess.DEVNULL if is_quiet else None
    return subprocess.run(command, stdout=output, stderr=output, check=False).returncode


def main(work: Path, manual: Path) -> None:
    # Collections would take most of the time, and find no cycles.
    gc.disable()
    older, current = (merge(work / f"json-{it}") for it in ("f643916", "current"))
    results = {
        f"compatible with {it}": compare(work, merge(work / f"json-{it}"), current) == 0
        for it in ("0b5c327", "ac5bc9ee", "c28f14d8", "16a23950", "4fb07ad4", "ee46409e", "605c6664")
    }
    # Most of these enums are re-exported, so this also shows that the merged files are understood.
    code = compare(work, older, current, is_quiet=True)
    results["the variants added since f643916 are noticed"] = code == INCOMPATIBLE
    remove_accepted(current, older, accepted_variants(manual))
    results["otherwise compatible with f643916"] = compare(work, older, current) == 0
    for what, holds in results.items():
        print(f"figure\t{what}\t{'yes' if holds else 'no'}\tyes\t{'holds' if holds else 'MISSED'}")
    sys.exit(not all(results.values()))


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
