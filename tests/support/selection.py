"""A pytest plugin that selects tests by --backend, then by --modes, then by --part.

PYTEST_DONT_REWRITE, because conftest.py imports this module before pytest loads it.
"""

import re
import shlex
from argparse import Namespace
from collections import defaultdict
from hashlib import sha256
from itertools import product
from pathlib import Path
from zlib import crc32

import pytest

from support.backends import (
    BACKENDS,
    DEFAULT_MODE,
    EMBEDDED,
    MODES,
    NAMES,
    NEEDS,
    Backend,
    backend_named,
)
from support.conditions import CONDITIONS, under

# Tests of the Python layer, which --modes=rest does not repeat.
ABOVE_THE_CORE = re.compile(
    r"tests/(cli|colonyos|docs|examples|integrations|language|simulation|unit/(?!core/)\w+)/"
)
# Folders that are collected only if their environment variable is set.
OPTIONAL_FOLDERS = {
    "extras": "VELOCITY_TEST_EXTRAS",
    "mongodb": "VELOCITY_TEST_MONGODB",
    "upstream": "VELOCITY_TEST_UPSTREAM",
}
CONFORMANCE = Path(__file__).parents[1] / "conformance"
COLONYOS = CONFORMANCE.with_name("colonyos")
GROWTH = CONFORMANCE.with_name("growth")
IGNORE_DROPPED_SOCKETS = pytest.mark.filterwarnings(
    "ignore::pytest.PytestUnraisableExceptionWarning"
)
MANY_CASES = 4  # --modes=some takes every other case of a test with at least this many


def part(text: str) -> tuple[int, int]:
    number, count = map(int, text.split("/"))
    if not 1 <= number <= count:
        raise ValueError(text)
    return number, count


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--backend",
        metavar="NAME|URL",
        help=f"run the tests on this backend: {', '.join(NAMES)} (default: embedded), or a URL "
        "in which {path} and {name} are unique to each test. With several names, separated by commas, "
        "each test runs on one of them that meets its needs",
    )
    parser.addoption(
        "--fallback-backend",
        metavar="NAME",
        help="the backend for tests whose needs no --backend meets",
    )
    parser.addoption(
        "--condition",
        choices=list(CONDITIONS),
        help="keep the backend in this state between the calls of each conformance test",
    )
    parser.addoption(
        "--part",
        type=part,
        default=(1, 1),
        metavar="K/N",
        help="run the Kth of N parts of the tests, by a hash of their ids",
    )
    parser.addoption(
        "--modes",
        choices=["some", "rest", "all"],
        default="all",
        help="some: half of a test's cases, in the default storage mode and at most one other, "
        "without those marked slow; rest: the remaining cases, and at least one of each test of "
        "the core",
    )


def parameters_of(item: pytest.Item) -> dict[str, object]:
    return item.callspec.params if hasattr(item, "callspec") else {}


def mode_and_case(item: pytest.Item) -> tuple[str, str]:
    """Return the storage mode in the item's parameters, or "", and the other parameters."""
    parameters = item.callspec.id if hasattr(item, "callspec") else ""
    mode = next((mode for mode in MODES if mode in parameters), "")
    return mode, parameters.replace(mode, "")


def some_of(items: list[pytest.Item]) -> list[pytest.Item]:
    """Select one test's default mode and at most one other, and every other case if it has many.

    A hash of the test's name decides which.
    """
    quick = [item for item in items if not item.get_closest_marker("slow")]
    if items[0].get_closest_marker("unsampled"):
        return quick
    choice = crc32(items[0].originalname.encode())
    modes, cases = (sorted(set(each)) for each in zip(*map(mode_and_case, items)))
    if len(modes) > 1 and "" not in modes:
        modes = {DEFAULT_MODE, modes[choice % len(modes)]}
    cases = cases[choice % 2 :: 2] if len(cases) >= MANY_CASES else cases
    wanted = set(product(modes, cases))
    in_default_mode = [pair for pair in map(mode_and_case, quick) if pair[0] == DEFAULT_MODE]
    if wanted.isdisjoint(in_default_mode):  # the default mode only has cases of the other half
        wanted.update(in_default_mode[:1])
    return [item for item in quick if mode_and_case(item) in wanted]


def sample(items: list[pytest.Item], modes: str) -> set[pytest.Item]:
    """The items that --modes=some or --modes=rest selects."""
    tests, kept = defaultdict(list), set()
    for item in items:
        tests[item.nodeid.partition("[")[0]].append(item)
    for name, its in tests.items():
        some = set(some_of(its))
        again = () if ABOVE_THE_CORE.match(name) else its
        kept.update(some if modes == "some" else set(its) - some or again)
    return kept


def part_of(test_id: str, count: int) -> int:
    """The part, from 1 to `count`, that has this test. It depends on no other test or option."""
    return int.from_bytes(sha256(test_id.encode()).digest()[:8], "big") % count + 1


def needs_of(item: pytest.Item) -> list[str]:
    return [need for mark in item.iter_markers("needs") for need in mark.args]


def runs_on(item: pytest.Item, backend: Backend) -> bool:
    """Whether the test uses the backend at all, and in a storage mode that the backend has."""
    parameters = parameters_of(item)
    modes = {parameters[name] for name in ("mode", "durable_mode") if name in parameters}
    applies = not backend.api_only or not {CONFORMANCE, COLONYOS, GROWTH}.isdisjoint(
        item.path.parents
    )
    return applies and "backend" in item.fixturenames and modes <= set(backend.modes)


def can_run(item: pytest.Item, backend: Backend) -> bool:
    return runs_on(item, backend) and backend.lacks.isdisjoint(needs_of(item))


def backend_for(item: pytest.Item, name: str, condition: str | None = None) -> Backend:
    if condition is None:
        return backend_named(name)
    if name not in BACKENDS and condition in ("cold", "full"):
        raise pytest.UsageError(f"--condition={condition} requires a backend with our own engine")
    return under(condition, backend_named(name), frozenset(needs_of(item)))


def chosen_backend(item: pytest.Item, options: Namespace) -> Backend:
    """The backend of this test. Among several that can run it, a hash of its id decides."""
    names = options.backend or "embedded"
    backends = [
        backend_for(item, name, options.condition)
        for name in ([names] if "://" in names else names.split(","))
    ]
    if able := [backend for backend in backends if can_run(item, backend)]:
        # The prefix makes the choice independent of --part.
        return able[part_of(f"backend {item.nodeid}", len(able)) - 1]
    fallback = options.fallback_backend
    return backend_for(item, fallback, options.condition) if fallback else backends[0]


def select(items: list[pytest.Item], options: Namespace) -> set[pytest.Item]:
    if options.condition or options.backend not in (None, EMBEDDED.name):
        items = [item for item in items if runs_on(item, chosen_backend(item, options))]
    kept = items if options.modes == "all" else sample(items, options.modes)
    number, count = options.part
    return {item for item in kept if part_of(item.nodeid, count) == number}


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    for item in items:
        if unknown := sorted(set(needs_of(item)) - set(NEEDS)):
            raise pytest.UsageError(
                f"{item.nodeid} needs {unknown}, expected one of {sorted(NEEDS)}"
            )
    kept = select(items, config.option)
    backends = (chosen_backend(item, config.option) for item in kept if config.option.backend)
    if any(backend.has_engine and "same_process" in backend.lacks for backend in backends):
        # A connection may be dropped with the error that ended a call, and collected in any test.
        for item in kept:
            item.add_marker(IGNORE_DROPPED_SOCKETS)
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = [item for item in items if item in kept]


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    if config.option.part != (1, 1):
        command = shlex.join(["python", "-m", "pytest", *config.invocation_params.args])
        terminalreporter.write_line(f"To repeat this part: {command}")
