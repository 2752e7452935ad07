"""Each framework finishes, in order, the work that it stored with an earlier release."""

import json
import os
import signal
import subprocess
import sys
from contextlib import suppress
from datetime import date
from decimal import Decimal
from importlib.util import find_spec

import pytest

from support.cluster.deployment import environment_for
from support.processes.children import TESTS
from support.processes.programs import Program
from support.releases.archives import each_store
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

OVERRIDES = ("CELERY_", "DJANGO_SETTINGS_MODULE")  # variables that could select another broker
CACHED = {
    "text": "é",
    "count": 41,
    "none": None,
    "flag": True,
    "huge": 2**70,
    "objects": [Decimal("1.10"), date(2024, 2, 29), {1, 2}, b"\0"],
    "k" * 200: 1.5,
}


def requires(package):
    """Skip without a package, which only the application's process imports."""
    return pytest.mark.skipif(not find_spec(package), reason=f"could not import {package!r}")


def resume(case):
    """Run the application of a case, and return its observations.

    It gets its own process, because frameworks have global state and never close their databases.
    """
    url = f"velocity://{case.path}?timeout={DEADLINE}"
    command = [sys.executable, "-m", "cases", case.path.name, url, json.dumps(case.manifest)]
    inherited = environment_for(sys.executable)
    env = {name: value for name, value in inherited.items() if not name.startswith(OVERRIDES)}
    directory = TESTS / "support" / "releases"
    with Program(
        command, cwd=directory, env=env, stdout=subprocess.PIPE, start_new_session=True
    ) as program:
        try:
            assert program.wait(DEADLINE) == 0
        finally:
            with suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)  # an application that hung leaves its worker
        return json.loads(program.stdout.read())


@requires("celery")
@each_store("frameworks")
def test_celery(archive):
    case = archive.case("celery_app")
    assert resume(case) == {
        "succeeded": 2.0,
        "failed": ["FAILURE", "ZeroDivisionError"],
        "beat": case.manifest["beat"],
        "order": ["first", "second"],  # a revoked task has a priority between these
        "chain": 2.0,
        "chord": [1.0, 2.0, 3.0],
        "due": {"é": [1, None]},
        "unacknowledged": "again",
        "delayed": "PENDING",
        "delayed messages": 1,
    }


@requires("django")
@each_store("frameworks")
def test_django(archive):
    case = archive.case("django_app")
    assert resume(case) == {
        "tasks before": case.manifest["tasks"],
        "order": [10, 20, 30],
        "results": {"urgent": 2, "ready": 5, "abandoned": 10, "delayed": None},
        "cache": {key: repr(value) for key, value in CACHED.items()},
        "second version": "version 2",
        "incremented": 42,
        "added existing key": False,
    }


@requires("huey")
@each_store("frameworks")
def test_huey(archive):
    case = archive.case("huey_app")
    observed = resume(case)
    assert "ZeroDivisionError" in observed.pop("failed")
    assert observed == {
        "succeeded": 2.0,
        "key": {"a": 1},
        "locked": True,
        "order": [5, 7, 10, 20, 30],
        "unacknowledged": 5.0,
        "urgent": 2.5,
        "pipeline": 0.5,
        "chord": 33.0,
        "scheduled": [case.manifest["ids"]["scheduled"]],
    }


@requires("apscheduler")
@each_store("frameworks")
def test_apscheduler_runs_only_the_overdue_job(archive):
    case = archive.case("apscheduler_app")
    overdue, *others = case.manifest["jobs"]
    assert resume(case) == {
        "jobs before": [overdue, *others],
        "runs": [[["a"], {"b": 2}]],
        "jobs after": others,
        "modified args": [2],
    }


@requires("apscheduler")
@each_store("frameworks", since="0.3.0")
def test_apscheduler_repeats_interrupted_runs(archive):
    assert sorted(resume(archive.case("apscheduler_runs"))) == ["running", "waiting"]
