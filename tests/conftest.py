"""Fixtures of the whole suite: databases in every storage mode, verified at teardown."""

from __future__ import annotations

import ctypes
import faulthandler
import gc
import os
import pkgutil
import re
import shutil
import sys
import tempfile
from collections import defaultdict
from itertools import product
from pathlib import Path
from zlib import crc32

import pytest
from hypothesis import HealthCheck, settings

import velocity
from support.backends import DURABLE, EMBEDDED, MODES, NAMES, NEEDS, backend_named
from support.store import Store
from support.waiting import DEADLINE

settings.register_profile(
    "velocity",
    derandomize=True,
    database=None,
    deadline=None,
    max_examples=40,
    print_blob=True,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture],
)
settings.load_profile("velocity")

collect_ignore_glob = ["*/test_search*.py"] if "search" in EMBEDDED.lacks else []
collect_ignore = [] if os.environ.get("VELOCITY_TEST_MONGODB") else ["mongodb"]
collect_ignore += [] if os.environ.get("VELOCITY_TEST_UPSTREAM") else ["upstream"]

# A wheel lacks the test-only extensions, so tests that need them are not collected against an
# installed wheel. In a source tree they must be built, and their absence is an error.
FOR_TESTS = re.compile(
    r"velocity\._core(\.| import .*)\b(memory|storage)\b|support\.crash\.(claims|hostile|survival)\b"
)


def pytest_ignore_collect(collection_path):
    if (
        collection_path.suffix != ".py"
        or (Path(velocity.__file__).parent / "_core/core.pxd").exists()
    ):
        return None
    return bool(FOR_TESTS.search(collection_path.read_text(encoding="utf-8"))) or None


# The suite creates thousands of small databases. It uses a memory file system if that has enough
# space, because syncs are free there. VELOCITY_TEST_ROOT selects another directory, such as one on
# a real disk.
MEMORY_ROOT, MIN_FREE_BYTES = "/dev/shm", 2 << 30


CRASH_STATES, CRASH_SEED = 480, "1"


def part(text):
    number, count = map(int, text.split("/"))
    if not 1 <= number <= count:
        raise ValueError(text)
    return number, count


def pytest_addoption(parser):
    group = parser.getgroup("crash states", "simulated power loss and failing system calls")
    group.addoption("--crash-states", type=int, default=CRASH_STATES, metavar="N")
    group.addoption("--crash-seed", default=CRASH_SEED, metavar="TEXT")
    group.addoption(
        "--crash-run", type=int, metavar="N", help="repeat only the run with this number"
    )
    group.addoption("--crash-calls", choices=["some", "all"], default="some")
    parser.addoption(
        "--backend",
        metavar="NAME|URL",
        help=f"run the tests on this backend: {', '.join(NAMES)} (default: embedded), or a URL "
        "in which {path} and {name} are unique to each test",
    )
    parser.addoption(
        "--part",
        type=part,
        default=(1, 1),
        metavar="K/N",
        help="run the Kth of N parts of the tests",
    )
    parser.addoption(
        "--modes",
        choices=["some", "rest", "all"],
        default="all",
        help="some: half of a test's storage modes and cases, without those marked slow; "
        "rest: the remaining cases, and at least one of each test of the core",
    )
    group.addoption(
        "--damage",
        choices=["some", "all"],
        default="some",
        help="corruptions that test_every_bit.py tries",
    )


def pytest_report_header(config):
    return f"crash states: {config.option.crash_states}, --crash-seed={config.option.crash_seed}"


def import_numpy_unwatched():
    """Import numpy with LeakSanitizer disabled (`make asan`), because the import leaks."""
    process = ctypes.CDLL(None)
    if hasattr(process, "__lsan_disable"):
        process.__lsan_disable()
        import numpy  # noqa: F401

        process.__lsan_enable()


# Tests of the Python layer, which --modes=rest does not repeat.
ABOVE_THE_CORE = re.compile(
    r"tests/(cli|colonyos|docs|examples|integrations|language|simulation|unit/(?!core/)\w+)/"
)
CONFORMANCE = Path(__file__).with_name("conformance")
COLONYOS = CONFORMANCE.with_name("colonyos")
IGNORE_DROPPED_SOCKETS = pytest.mark.filterwarnings(
    "ignore::pytest.PytestUnraisableExceptionWarning"
)
MANY_CASES = 4  # --modes=some takes every other case of a test with at least this many


def mode_and_case(item):
    """Return the storage mode in the item's parameters, or "", and the other parameters."""
    parameters = item.callspec.id if hasattr(item, "callspec") else ""
    mode = next((mode for mode in MODES if mode in parameters), "")
    return mode, parameters.replace(mode, "")


def some_of(items):
    """Select every other mode of one test, and every other case if it has many.

    A hash of the test's name decides which half.
    """
    if items[0].get_closest_marker("unsampled"):
        return items
    first = crc32(items[0].originalname.encode()) % 2
    modes, cases = (sorted(set(each)) for each in zip(*map(mode_and_case, items)))
    modes = modes[first::2] if len(modes) > 1 and "" not in modes else modes
    cases = cases[first::2] if len(cases) >= MANY_CASES else cases
    wanted = set(product(modes, cases))
    return [
        item
        for item in items
        if mode_and_case(item) in wanted and not item.get_closest_marker("slow")
    ]


def sample(items, modes):
    """The items that --modes=some or --modes=rest selects."""
    tests, kept = defaultdict(list), set()
    for item in items:
        tests[item.nodeid.partition("[")[0]].append(item)
    for name, its in tests.items():
        some = set(some_of(its))
        again = () if ABOVE_THE_CORE.match(name) else its
        kept.update(some if modes == "some" else set(its) - some or again)
    return kept


def needs_of(item):
    return [need for mark in item.iter_markers("needs") for need in mark.args]


def runs_on(item, backend):
    """Whether the test uses the backend at all, and in a storage mode that the backend has."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    modes = {parameters[name] for name in ("mode", "durable_mode", "bounded") if name in parameters}
    applies = backend.has_engine or not {CONFORMANCE, COLONYOS}.isdisjoint(item.path.parents)
    return applies and "backend" in item.fixturenames and modes <= set(backend.modes)


def chosen_backend(config):
    return backend_named(config.option.backend or "embedded")


def pytest_collection_modifyitems(config, items):
    for item in items:
        if unknown := sorted(set(needs_of(item)) - set(NEEDS)):
            raise pytest.UsageError(
                f"{item.nodeid} needs {unknown}, expected one of {sorted(NEEDS)}"
            )
    kept, backend = items, chosen_backend(config)
    if backend is not EMBEDDED:
        kept = [item for item in items if runs_on(item, backend)]
    if backend.has_engine and "same_process" in backend.lacks:
        for item in kept:  # a connection may be dropped with the error that ended a call
            item.add_marker(IGNORE_DROPPED_SOCKETS)
    number, count = config.option.part
    kept = kept[number - 1 :: count]
    kept = set(kept) if config.option.modes == "all" else sample(kept, config.option.modes)
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = [item for item in items if item in kept]


def pytest_collection_finish():
    gc.freeze()  # otherwise every full collection scans the objects of all tests


def import_deferred_modules():
    """Otherwise an import would count in the time or memory of whichever test first causes it, or
    fail in one that has dropped its privileges or used up its descriptors."""
    for name in ("api", "backup", "config", "embedded", "language", "monitoring", "records"):
        path = Path(velocity.__file__).parent / "py" / name
        for module in pkgutil.walk_packages([str(path)], f"velocity.py.{name}."):
            pkgutil.resolve_name(module.name)


def pytest_configure(config):
    import_numpy_unwatched()
    import_deferred_modules()
    root = os.environ.get("VELOCITY_TEST_ROOT")
    if root is None and os.path.isdir(MEMORY_ROOT) and os.access(MEMORY_ROOT, os.W_OK):
        root = MEMORY_ROOT if shutil.disk_usage(MEMORY_ROOT).free >= MIN_FREE_BYTES else None
    if root is not None:
        os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", root)


@pytest.hookimpl(trylast=True)
def pytest_unconfigure():
    """A thread that a failed test left running must not block the exit: show its stack and exit."""
    faulthandler.dump_traceback_later(DEADLINE, exit=True, file=sys.__stderr__)


@pytest.fixture
def backend(request):
    """The backend that --backend selects, unless the test is parametrized with backend names."""
    return (
        backend_named(request.param)
        if hasattr(request, "param")
        else chosen_backend(request.config)
    )


@pytest.fixture(autouse=True)
def _skip_unless_needs_are_met(request):
    for need in needs_of(request.node):
        backend = request.getfixturevalue("backend")
        if need in backend.lacks:
            pytest.skip(f"{backend.name} lacks {need}: {NEEDS[need]}")


@pytest.fixture
def tmp_path(tmp_path, request):
    """For a test marked `other_user`, a directory that root can still enter as another user.

    It is in /tmp, because pytest's directories are private, as $TMPDIR and the test root may be.
    """
    if os.getuid() != 0 or not request.node.get_closest_marker("other_user"):
        yield tmp_path
        return
    with tempfile.TemporaryDirectory(prefix="velocity-", dir="/tmp") as directory:
        os.chmod(directory, 0o755)
        yield Path(directory).resolve()


@pytest.fixture(params=MODES)
def mode(request):
    return request.param


@pytest.fixture(params=DURABLE)
def durable_mode(request):
    return request.param


def _store(mode, tmp_path, backend):
    if mode not in backend.modes:
        pytest.skip(f"{backend.name} has no storage mode {mode}")
    store = Store(mode, tmp_path / "data", backend)
    yield store
    store.finish()


@pytest.fixture
def store(mode, tmp_path, backend):
    """One database: store.open(), store.reopen(). Closed, verified and removed at teardown."""
    yield from _store(mode, tmp_path, backend)


@pytest.fixture
def durable(durable_mode, tmp_path, backend):
    """Like `store`, in the durable modes."""
    yield from _store(durable_mode, tmp_path, backend)


@pytest.fixture(params=["hybrid", "persistent"])
def bounded(request, tmp_path, backend):
    """Like `store`, in the modes whose memory is a cache of `cache_size`."""
    yield from _store(request.param, tmp_path, backend)


@pytest.fixture
def disk(tmp_path):
    """A watched directory with its live and its durable image (support/crash/disk.py)."""
    from support.crash.disk import Disk, watched, write_files

    write_files(tmp_path / "data", {})
    disk = Disk(tmp_path / "data")
    with watched(disk):
        yield disk


@pytest.fixture
def persistent(tmp_path, backend):
    """Like `store`, in persistent mode only, for behaviour that the other modes share."""
    yield from _store("persistent", tmp_path, backend)


@pytest.fixture
def scratch(tmp_path, backend):
    """Like `store`, in the backend's cheapest mode only, for mode-independent behaviour."""
    yield from _store(backend.modes[0], tmp_path, backend)


@pytest.fixture
def db(store):
    """An open database in each of the four storage modes."""
    return store.open()


@pytest.fixture
def users(db):
    """An empty collection `users` of `db`."""
    return db.create_collection("users")


@pytest.fixture
def small_segments():
    """Segments of 16 KiB, so that a few writes fill several."""
    from velocity._core import engine

    engine.segment_size_set(16384)
    yield
    engine.segment_size_set(0)


class CrashOptions:
    """The command-line options for crash states."""

    def __init__(self, option):
        self.states, self.seed, self.run = option.crash_states, option.crash_seed, option.crash_run
        self.all_calls = option.crash_calls == "all"
        self.all_damage = option.damage == "all"

    def remove(self, root):
        """Remove the files of a successful run."""
        shutil.rmtree(root)


@pytest.fixture
def crash_options(request):
    return CrashOptions(request.config.option)


@pytest.fixture(autouse=True)
def _no_faults_left():
    """Clear injected faults and file observers, so that they do not reach the next test."""
    yield
    engine = sys.modules.get("velocity._core.engine")
    if engine is not None:
        engine.fault_clear()
        engine.file_watch(None)
