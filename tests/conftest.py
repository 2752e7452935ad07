"""Fixtures of the whole suite: databases in every storage mode, verified when a test is done with them."""

from __future__ import annotations

import ctypes
import faulthandler
import gc
import os
import re
import shutil
import sys
import sysconfig
from collections import defaultdict
from itertools import product
from pathlib import Path
from zlib import crc32

import pytest
from hypothesis import HealthCheck, settings

import velocity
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

# tantivy has no build for free-threaded interpreters.
FREE_THREADED = sysconfig.get_config_var("Py_GIL_DISABLED")
collect_ignore_glob = ["*/test_search*.py"] if FREE_THREADED else []

# A wheel lacks the extensions that only tests use: with an installed one, what needs them is left out.
# A source tree has them once it is built, and there their lack is an error.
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


# Thousands of small databases: where a memory file system has room, syncing it costs nothing.
# VELOCITY_TEST_ROOT names another directory, such as one on a real disk.
MEMORY_ROOT, ROOM = "/dev/shm", 2 << 30


CRASH_STATES, CRASH_SEED = 480, "1"


def pytest_addoption(parser):
    group = parser.getgroup("crash states", "power loss and failing calls under the log")
    group.addoption("--crash-states", type=int, default=CRASH_STATES, metavar="N")
    group.addoption("--crash-seed", default=CRASH_SEED, metavar="TEXT")
    group.addoption(
        "--crash-run", type=int, metavar="N", help="only this run, as a failure names it"
    )
    group.addoption("--crash-calls", choices=["some", "all"], default="some")
    parser.addoption(
        "--handles",
        default="embedded",
        choices=[
            "embedded",
            "served",
            "shared",
            *(level + how for how in ("", "-client") for level in ("strong", "quorum", "eventual")),
        ],
        help="what databases the tests of tests/api are given",
    )
    parser.addoption(
        "--modes",
        choices=["some", "rest", "all"],
        default="all",
        help="some: half of a test's storage modes and cases, without the longest tests; "
        "rest: what that leaves out, and something of each test of the core",
    )
    group.addoption(
        "--damage", choices=["some", "all"], default="some", help="in test_every_bit.py"
    )


def pytest_report_header(config):
    return f"crash states: {config.option.crash_states}, --crash-seed={config.option.crash_seed}"


def import_numpy_unwatched():
    """Its import leaks, which LeakSanitizer is not to report where it is loaded (`make asan`)."""
    process = ctypes.CDLL(None)
    if hasattr(process, "__lsan_disable"):
        process.__lsan_disable()
        import numpy  # noqa: F401

        process.__lsan_enable()


MODES = ["memory-only", "memory-first", "hybrid", "persistent"]


# Parts of the names of the longest tests: --modes=some leaves them out.
LONG = (
    "test_every_bit[",
    "test_every_length[",
    "test_btree_model.py::TestSharedPrefixes",
    "test_btree_model.py::TestFewValues",
    "test_table_model.py::TestFewTags",
    "test_table_model.py::TestOneTag",
    "test_workflow_model.py",
    "test_each_once_and_in_order",
    "test_large_and_reopened",
    "test_the_next_match_is_the_first_second_that_matches",
    "test_a_document_is_a_mapping_for_type_checkers_too",
    "[system",
    "test_life_cycle_model.py",
    "test_long_queue.py",
    "test_beside_writes_and_claims",
    "test_clients_count_while_nodes_fail",
    "test_a_cluster_is_upgraded_node_by_node",
    "test_type_checkers.py::test_typed_handles",
    "test_streams_that_are_full_or_closed_or_ascii",
    "test_kills_at_any_time",
    "test_pages_are_the_whole_in_order",
    "test_plans_kept_for_a_shape_hold_for_all_its_values",
    "test_a_normal_exit_prints_nothing",
    "test_a_consumer_that_is_killed_goes_on",
    "test_a_killed_restore_can_be_run_again",
    "test_killed_while_opening",
    "test_flask_that_reloads",
    "test_web_servers_under_faults",
    "test_process_models.py::test_celery",
    "test_built_while_others_write",
    "test_content_arguments.py",
    "test_aggregate_property.py::test_pipelines",
    "test_kept_plans_answer_as_the_filter_says",
    "test_indexes_agree_with_the_model",
    "test_with_several_indexes_that_come_and_go_beside_writes",
    "test_search_files.py::test_threads",
    "test_bits_of_a_large_database",
    "test_documents_larger_than_an_entry",
    "test_values_are_found_wherever_a_read_ends",
)


# Tests of Python that lies above the core: --modes=rest does not repeat them.
ABOVE_THE_CORE = tuple(
    f"tests/{each}/" for each in ("colonyos", "docs", "examples", "language", "simulation", "cli")
)
MANY_CASES = 4  # of a test, from which on --modes=some takes every other one


def mode_and_case(item):
    """The storage mode that its parameters name, or "", and the other parameters."""
    parameters = item.callspec.id if hasattr(item, "callspec") else ""
    mode = next((mode for mode in MODES if mode in parameters), "")
    return mode, parameters.replace(mode, "")


def some_of(items):
    """Of the items of one test: every other mode, and every other case of many. Its name says which ones."""
    first = crc32(items[0].originalname.encode()) % 2
    modes, cases = (sorted(set(each)) for each in zip(*map(mode_and_case, items)))
    modes = modes[first::2] if len(modes) > 1 and "" not in modes else modes
    cases = cases[first::2] if len(cases) >= MANY_CASES else cases
    wanted = set(product(modes, cases))
    return [
        item
        for item in items
        if mode_and_case(item) in wanted and not any(part in item.nodeid for part in LONG)
    ]


def leave_out(config, items):
    tests, kept = defaultdict(list), set()
    for item in items:
        tests[item.nodeid.partition("[")[0]].append(item)
    for name, its in tests.items():
        some = set(some_of(its))
        again = () if name.startswith(ABOVE_THE_CORE) else its
        kept.update(some if config.option.modes == "some" else set(its) - some or again)
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = [item for item in items if item in kept]


def pytest_collection_modifyitems(config, items):
    if config.option.modes != "all":
        leave_out(config, items)
    handles = config.option.handles
    if handles != "embedded":
        from support import levels, served
        from support.store import Store

        Store.handles = handles
        if handles in levels.HANDLES:
            levels.mark_what_cannot_be(items, handles)
        if handles not in levels.LEVELS:
            served.mark_what_cannot_be(items)


def pytest_collection_finish():
    gc.freeze()  # else each full collection goes through the objects of all tests


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    try:
        return (yield)
    except (velocity.ConsistencyError, velocity.SchemaError) as error:
        from support.levels import refusal

        if reason := refusal(item.config.option.handles, error):
            pytest.skip(f"refused on this level: {reason}")
        raise
    except velocity.ConfigError as error:
        if FREE_THREADED and "requires tantivy" in str(error):
            pytest.skip("tantivy has no build for free-threaded interpreters")
        raise


pytest_runtest_setup = pytest_runtest_call  # fixtures may ask for what a level refuses, too


def pytest_configure(config):
    import_numpy_unwatched()
    root = os.environ.get("VELOCITY_TEST_ROOT")
    if root is None and os.path.isdir(MEMORY_ROOT) and os.access(MEMORY_ROOT, os.W_OK):
        root = MEMORY_ROOT if shutil.disk_usage(MEMORY_ROOT).free >= ROOM else None
    if root is not None:
        os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", root)


@pytest.hookimpl(trylast=True)
def pytest_unconfigure():
    """A thread that a failed test left running must not block the exit: show its stack and exit."""
    faulthandler.dump_traceback_later(DEADLINE, exit=True, file=sys.__stderr__)


@pytest.fixture(params=MODES)
def mode(request):
    return request.param


@pytest.fixture(params=["memory-first", "hybrid", "persistent"])
def durable_mode(request):
    return request.param


def _store(mode, tmp_path):
    from support.store import Store

    store = Store(mode, tmp_path / "data")
    yield store
    store.finish()


@pytest.fixture
def store(mode, tmp_path):
    """A place for one database: store.open(), store.reopen(). Closed, verified and removed at teardown."""
    yield from _store(mode, tmp_path)


@pytest.fixture
def durable(durable_mode, tmp_path):
    """As `store`, in the modes that keep their documents."""
    yield from _store(durable_mode, tmp_path)


@pytest.fixture(params=["hybrid", "persistent"])
def bounded(request, tmp_path):
    """As `store`, in the modes whose memory is a cache of `cache_size`."""
    yield from _store(request.param, tmp_path)


@pytest.fixture
def disk(tmp_path):
    """A watched directory with its live and its durable image (support/crash/disk.py)."""
    from support.crash.disk import Disk, watched, write_files

    write_files(tmp_path / "data", {})
    disk = Disk(tmp_path / "data")
    with watched(disk):
        yield disk


@pytest.fixture
def persistent(tmp_path):
    """As `store`, persistent only: for what the other modes share with it."""
    yield from _store("persistent", tmp_path)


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
    """Segments of 16 KiB, so that few writes fill some."""
    from velocity._core import engine

    engine.segment_size_set(16384)
    yield
    engine.segment_size_set(0)


class CrashOptions:
    """What the command line says about crash states."""

    def __init__(self, option):
        self.states, self.seed, self.run = option.crash_states, option.crash_seed, option.crash_run
        self.all_calls = option.crash_calls == "all"
        self.all_damage = option.damage == "all"

    def remove(self, root):
        """Of a run that went well nothing is kept."""
        shutil.rmtree(root)


@pytest.fixture
def crash_options(request):
    return CrashOptions(request.config.option)


@pytest.fixture(autouse=True)
def _no_faults_left():
    """Faults that a test injected must not reach the next one, nor calls a test that is over."""
    yield
    engine = sys.modules.get("velocity._core.engine")
    if engine is not None:
        engine.fault_clear()
        engine.file_watch(None)
