"""The source files, folders and Python names that the documentation mentions exist."""

import pkgutil
import re
from functools import cache
from pathlib import Path

import pytest

from support import manual
from support.manual import ROOT, read_page

PAGES = [*manual.PAGES, "CONTRIBUTING.md", "bench/README.md"]
FOLDERS = ("bench", "docs", "examples", "tests", "tools", "velocity")

# A path may be abbreviated to its last components, as in `log/segment.h`.
PATH = re.compile(
    rf"""(?<![\w./*<>-])(
        (?:{"|".join(FOLDERS)})/[\w./-]*\w(?![\w/-]*[*<])  # from the root, but not a glob
      | (?!velocity\.py\b)  # a package, which DOTTED_NAME matches
        [\w/-]+\.(?:c|h|py|pyi|pyx|pxd|pxi|sh)(?![\w/]|\.\w)  # a source file
      | (?<=`)(?!build/)\w[\w/]*(?=/`)  # a folder, unless the build creates it
    )""",
    re.VERBOSE,
)
PLACEHOLDER = re.compile(r"\bTARGET\b")  # any fuzz target
# Not the file velocity.sock, the entry point group velocity.backends, or collections in MongoDB.
DOTTED_NAME = re.compile(
    r"(?<![\w./-])velocity(?:\.(?!(?:sock|backends|catalog|NAME)\b)[A-Za-z_]\w*)+"
)


@cache
def source_paths() -> frozenset[str]:
    """Every file and folder of the source tree, in full and in each abbreviated form."""
    paths = [*ROOT.iterdir(), *(path for name in FOLDERS for path in (ROOT / name).rglob("*"))]
    parts = (path.relative_to(ROOT).parts for path in paths if not is_stale_folder(path))
    return frozenset("/".join(each[start:]) for each in parts for start in range(len(each)))


def is_stale_folder(path: Path) -> bool:
    """Whether only bytecode is left of a package that was moved."""
    return path.is_dir() and all(child.name == "__pycache__" for child in path.iterdir())


def missing_paths(text: str) -> list[str]:
    paths = (path for path in PATH.findall(text) if not PLACEHOLDER.search(path))
    return [path for path in paths if path not in source_paths()]


def missing_names(text: str) -> list[str]:
    missing = []
    for name in DOTTED_NAME.findall(text):
        try:
            pkgutil.resolve_name(name)
        except ImportError, AttributeError:
            missing.append(name)
    return missing


@pytest.mark.parametrize("page", PAGES)
def test_source_paths_exist(page):
    assert missing_paths(read_page(page)) == []


@pytest.mark.parametrize("page", PAGES)
def test_dotted_names_exist(page):
    for framework in ("apscheduler", "celery", "django", "huey"):
        if f"velocity.{framework}" in read_page(page):
            pytest.importorskip(framework)
    assert missing_names(read_page(page)) == []


def test_wrong_paths_are_found():
    right = "`velocity/_core/log`, `log/segment.h`, (segment.h), `keydir/`, tests/docs, bench/*.py."
    wrong = "`velocity/_core/upkeep`, `heap/segment.h`, (gone.pxi), `upkeep/`, tests/gone."
    assert missing_paths(f"{right} {wrong}") == [
        "velocity/_core/upkeep",
        "heap/segment.h",
        "gone.pxi",
        "upkeep",
        "tests/gone",
    ]


def test_wrong_names_are_found():
    text = "`velocity.aio.open`, velocity.Collection.get, `velocity.py.gone`, velocity.Config.gone."
    assert missing_names(text) == ["velocity.py.gone", "velocity.Config.gone"]
