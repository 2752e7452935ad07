"""Finds the tests that the stages of the CI scripts omit, from the commands that they print.

As a program, it collects every test once. Its input maps names to lists of commands, as JSON. For
each name, it writes the omitted tests to the file that its argument names.
"""

import argparse
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from support import selection
from support.backends import BACKENDS, MONGODB
from support.waiting import DEADLINE

ROOT = Path(__file__).parents[2]
PYTEST = re.compile(r" -m pytest\b|tools/test-build\.sh \w+")
CLUSTER = [backend for backend in BACKENDS.values() if "single_node" in backend.lacks]


def output_of(*command: str) -> str:
    return subprocess.check_output(
        command, cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True, timeout=DEADLINE
    )


def pytest_commands(script: str) -> Iterator[str]:
    """Yield the script's commands that start pytest, including those of its make targets."""
    for line in re.findall(r"(?m)^\+ (.*)", output_of(script, "--dry-run")):
        words = shlex.split(line)
        if "make" in words:
            line = output_of("make", "--dry-run", *words[words.index("make") + 1 :])
        yield from filter(PYTEST.search, line.replace("\\\n", " ").splitlines())


def options_of(command: str) -> argparse.Namespace | None:
    """Return None if the selection is unknown, as with -k. Such a command counts for no test."""
    parser = argparse.ArgumentParser(allow_abbrev=False)
    parser.add_argument("paths", nargs="*")
    parser.add_argument("--ignore", action="append", default=[])
    selection.pytest_addoption(argparse.Namespace(addoption=parser.add_argument))
    parser.add_argument("-q", "--benchmark-disable", action="store_true")
    parser.add_argument("-n", "-p", "--dist", "--crash-states", "--crash-calls")
    options, unknown = parser.parse_known_intermixed_args(shlex.split(PYTEST.split(command)[1]))
    if not options.paths:
        options.paths = ["tests"]
        options.ignore += [f"tests/{name}" for name in selection.OPTIONAL_FOLDERS]
    return None if unknown else options


def includes(options: argparse.Namespace, file: str) -> bool:
    def is_in(paths: list[str]) -> bool:
        return any(f"{file}/".startswith(f"{path.rstrip('/')}/") for path in paths)

    return is_in(options.paths) and not is_in(options.ignore)


def file_of(item: pytest.Item) -> str:
    return item.nodeid.partition("::")[0]


def is_possible(item: pytest.Item) -> bool:
    """The subclasses of StorageBackend have only one storage mode."""
    mode, _ = selection.mode_and_case(item)
    return mode in ("", "persistent") or "storage_primitives" not in selection.needs_of(item)


def executed(
    items: list[pytest.Item], options: argparse.Namespace
) -> Iterator[tuple[pytest.Item, bool]]:
    """Yield each test that a command runs without a skip, and whether it does so on a cluster."""
    files = {file for file in set(map(file_of, items)) if includes(options, file)}
    items = [item for item in items if file_of(item) in files]
    offered = set()
    if options.backend in MONGODB:
        # Selecting it requires a server. It takes the same tests as SQLite, and has change streams.
        options, offered = argparse.Namespace(**vars(options) | {"backend": "sqlite"}), {"watch"}
    for item in selection.select(items, options):
        backend = selection.chosen_backend(item, options)
        if "backend" in selection.parameters_of(item):  # the test names its own
            if options.backend is None:
                yield item, False
        elif (backend.lacks - offered).isdisjoint(selection.needs_of(item)):
            yield item, backend in CLUSTER


def omissions(items: list[pytest.Item], commands: list[str]) -> dict[str, list[str]]:
    runs = list(filter(None, map(options_of, commands)))
    pairs = [pair for options in runs for pair in executed(items, options)]
    anywhere = {item for item, _ in pairs}
    on_cluster = {item for item, is_cluster in pairs if is_cluster}
    files = {
        str(path.relative_to(ROOT))
        for folder in ("bench", "examples", "tests")
        for path in (ROOT / folder).rglob("test_*.py")
    }
    # A file that was not collected must be in a run of all cases.
    whole = [run for run in runs if (run.modes, run.part, run.backend) == ("all", (1, 1), None)]
    return {
        "files": sorted(
            file
            for file in files - set(map(file_of, items))
            if not any(includes(run, file) for run in whole)
        ),
        "cases": [item.nodeid for item in items if item not in anywhere and is_possible(item)],
        "cluster cases": [
            item.nodeid
            for item in items
            if file_of(item).startswith("tests/conformance/")
            and item not in on_cluster
            and "backend" not in selection.parameters_of(item)
            and any(selection.can_run(item, backend) for backend in CLUSTER)
        ],
    }


def main() -> int:
    plans = json.load(sys.stdin)

    class Reporter:
        def pytest_collection_finish(self, session: pytest.Session) -> None:
            found = {name: omissions(session.items, commands) for name, commands in plans.items()}
            Path(sys.argv[1]).write_text(json.dumps(found))

    os.environ.update(dict.fromkeys(selection.OPTIONAL_FOLDERS.values(), "1"))
    for name in ("PYTEST_ADDOPTS", "VELOCITY_TEST_STRICT"):
        os.environ.pop(name, None)
    return pytest.main(["--collect-only", "-qq", "-p", "no:cacheprovider"], [Reporter()])


if __name__ == "__main__":
    sys.exit(main())
