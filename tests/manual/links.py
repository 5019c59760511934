"""Checks the manual's links, in the checkout and in the Debian package.

It also checks that an index lists each page, that each page and each file of a crate that is named
anywhere exists, and that the source has each metric of the reference.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
SOURCES = ("bin", "configs", "crates", "examples", "src", "tests")
PACKAGE = "usr/share/doc/gryadka"


def prose(page: Path) -> str:
    """The page without its code blocks."""
    return re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchors(page: Path) -> set[str]:
    """The page's explicit anchors, and those that GitHub gives its headings."""
    text = prose(page)
    headings = re.findall(r"^#+ (.*)", text, re.MULTILINE)
    slugs = {re.sub(r"[^\w -]", "", it.lower()).replace(" ", "-") for it in headings}
    return slugs | set(re.findall(r'<a id="([^"]+)"', text))


def links(page: Path) -> Iterator[tuple[str, Path, str]]:
    """Each relative link: as it is written, its file, and its anchor."""
    for link in re.findall(r"\]\((?!\w+:)([^)]+)\)", prose(page)):
        path, _, anchor = link.partition("#")
        yield link, (page.parent / path).resolve() if path else page, anchor


def packaged() -> set[Path]:
    """The files that the package puts at the same relative path as the checkout does."""
    manifest = (ROOT / "Cargo.toml").read_text()
    assets = re.findall(rf'\["([^"]+)", "{PACKAGE}/([^"]*)"', manifest)
    return {it for glob, to in assets for it in ROOT.glob(glob) if it.parent == ROOT / to}


def problems() -> Iterator[tuple[Path, str]]:
    sources = [it for name in SOURCES for it in (ROOT / name).rglob("*") if it.is_file()]
    pages = [*ROOT.glob("*.md"), *DOCS.rglob("*.md"), *(it for it in sources if it.suffix == ".md")]
    package = packaged()
    for page in pages:
        for link, file, anchor in links(page):
            if not file.exists() or (anchor and anchor not in anchors(file)):
                yield page, f"{link} does not exist"
            elif page in package and file not in package:
                yield page, f"{link} is not in the package; name the file instead of linking to it"

    indexes = [*DOCS.rglob("README.md"), ROOT / "CHANGELOG.md"]
    listed = {file for index in indexes for _, file, _ in links(index)}
    for page in DOCS.glob("*/*.md"):
        if page not in listed:
            yield page, "no index lists this page"
        if page not in package:
            yield page, "the assets in Cargo.toml leave this page out"

    for source in sources:
        text = source.read_text(errors="replace")
        for path, anchor in re.findall(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?", text):
            if not (ROOT / path).exists() or (anchor and anchor not in anchors(ROOT / path)):
                yield source, f"{path}{anchor and '#'}{anchor} does not exist"

    for file in {*sources, *pages}:
        for path in re.findall(r"\bcrates/[\w./-]*\w", file.read_text(errors="replace")):
            if not (ROOT / path).exists():
                yield file, f"{path} does not exist"

    metrics = DOCS / "reference/health.md"
    code = "".join(it.read_text() for it in sources if it.suffix == ".rs" and "src" in it.parts)
    for name in re.findall(r"`((?:gryadka|etcd|grpc)_\w+)`", metrics.read_text()):
        if f'"{name}"' not in code:
            yield metrics, f"the source has no metric {name}"


if __name__ == "__main__":
    found = [f"{file.relative_to(ROOT)}: {problem}" for file, problem in problems()]
    sys.exit("\n".join(found) or None)
