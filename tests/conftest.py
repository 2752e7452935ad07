"""Fixtures of the whole suite: databases in every storage mode, verified at teardown."""

import faulthandler
import gc
import os
import pkgutil
import re
import resource
import shutil
import signal
import sys
import tempfile
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

import velocity
from support.backends import DURABLE, EMBEDDED, IS_WHEEL, MODES, NEEDS
from support.seeds import DEFAULT_SEED, SEED
from support.selection import OPTIONAL_FOLDERS, backend_for, chosen_backend, needs_of
from support.store import Store
from support.waiting import DEADLINE

pytest_plugins = ["support.container.imitated", "support.selection", "support.skips"]

settings.register_profile(
    "velocity",
    derandomize=SEED == DEFAULT_SEED,
    database=None,
    deadline=None,
    max_examples=40,
    print_blob=True,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture],
)
settings.load_profile("velocity")

collect_ignore_glob = ["*/test_search*.py"] if "search" in EMBEDDED.lacks else []
collect_ignore = [name for name, switch in OPTIONAL_FOLDERS.items() if not os.environ.get(switch)]

# A wheel lacks the test-only extensions, so tests that need them are not collected against an
# installed wheel. In a source tree they must be built, and their absence is an error.
FOR_TESTS = re.compile(
    r"velocity\._core(\.| import .*)\b(memory|storage)\b|support\.crash\.(claims|hostile|survival)\b"
)


def pytest_ignore_collect(collection_path):
    if collection_path.suffix != ".py" or not IS_WHEEL:
        return None
    return bool(FOR_TESTS.search(collection_path.read_text(encoding="utf-8"))) or None


# The suite creates thousands of small databases. It uses a memory file system if that has enough
# space, because syncs are free there. VELOCITY_TEST_ROOT selects another directory, such as one on
# a real disk.
MEMORY_ROOT, MIN_FREE_BYTES = "/dev/shm", 2 << 30


CRASH_STATES, CRASH_SEED = 480, str(SEED)


def pytest_addoption(parser):
    group = parser.getgroup("crash states", "simulated power loss and failing system calls")
    group.addoption("--crash-states", type=int, default=CRASH_STATES, metavar="N")
    group.addoption("--crash-seed", default=CRASH_SEED, metavar="TEXT")
    group.addoption(
        "--crash-run", type=int, metavar="N", help="repeat only the run with this number"
    )
    group.addoption("--crash-calls", choices=["some", "all"], default="some")
    group.addoption(
        "--damage",
        choices=["some", "all"],
        default="some",
        help="corruptions that test_every_bit.py tries",
    )


def pytest_report_header(config):
    return f"crash states: {config.option.crash_states}, --crash-seed={config.option.crash_seed}"


def pytest_collectstart():
    gc.freeze()  # as below, while the tests are still being collected


def pytest_collection_finish():
    gc.freeze()  # otherwise every full collection scans the objects of all tests


def import_deferred_modules():
    """Otherwise an import would count in the time or memory of whichever test first causes it, or
    fail in one that has dropped its privileges or used up its descriptors."""
    for name in ("api", "backup", "config", "embedded", "language", "monitoring", "records"):
        path = Path(velocity.__file__).parent / "py" / name
        for module in pkgutil.walk_packages([str(path)], f"velocity.py.{name}."):
            pkgutil.resolve_name(module.name)


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    if SEED != DEFAULT_SEED:
        config.option.hypothesis_seed = SEED
    if "VELOCITY_TEST_MONGODB" in os.environ:  # tests compare the queries that the client finishes
        config.addinivalue_line("filterwarnings", "ignore:.* transfers .* from MongoDB")
    import_deferred_modules()
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores Ctrl-C
    root = os.environ.get("VELOCITY_TEST_ROOT")
    if root is None and os.path.isdir(MEMORY_ROOT) and os.access(MEMORY_ROOT, os.W_OK):
        root = MEMORY_ROOT if shutil.disk_usage(MEMORY_ROOT).free >= MIN_FREE_BYTES else None
    if sys.platform == "darwin":
        root = root or "/tmp"  # $TMPDIR is too long for the sockets that tests bind themselves
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)  # 256 by default
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 10_240)), hard))
    if root is not None:
        os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", root)


@pytest.hookimpl(trylast=True)
def pytest_unconfigure():
    """A thread that a failed test left running must not block the exit: show its stack and exit."""
    faulthandler.dump_traceback_later(DEADLINE, exit=True, file=sys.__stderr__)


@pytest.fixture
def backend(request):
    """The backend that --backend selects, unless the test is parametrized, as with "tcp+cold"."""
    return (
        backend_for(request.node, *request.param.split("+"))
        if hasattr(request, "param")
        else chosen_backend(request.node, request.config.option)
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


@pytest.fixture
def seed(request):
    """With `parametrize("seed", ..., indirect=True)`, the values vary with VELOCITY_TEST_SEED."""
    return request.param + SEED - DEFAULT_SEED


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
    """Like `store`, in persistent mode only, for its cache or for what all modes share."""
    yield from _store("persistent", tmp_path, backend)


@pytest.fixture
def scratch(tmp_path, backend):
    """Like `store`, in the backend's cheapest mode only, for mode-independent behaviour."""
    yield from _store(backend.modes[0], tmp_path, backend)


@pytest.fixture
def db(store):
    """An open database in each storage mode."""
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


@pytest.fixture
def hash_mask(request):
    """Engines use only the bits of id hashes that an indirect parameter selects, by default all."""
    from velocity._core import engine

    engine.hash_mask_set(getattr(request, "param", 2**64 - 1))
    yield
    engine.hash_mask_set(2**64 - 1)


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


@pytest.fixture(autouse=True)
def _no_delegation_left():
    """A test that runs a worker in this process must not make it a worker for the next test."""
    yield
    if ownership := sys.modules.get("velocity.py.shared.ownership"):
        ownership._delegates = False


@pytest.fixture(params=["core", "relay"])
def tls_mode(request, monkeypatch):
    """Whether the core has OpenSSL, in this process and its children."""
    monkeypatch.setenv("VELOCITY_OPENSSL", "none" if request.param == "relay" else "")
    return request.param
