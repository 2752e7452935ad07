"""Celery's own integration tests, from its source distribution.

Their tasks record what they do in a Redis server, which is neither the broker nor the backend.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections import Counter
from xml.etree import ElementTree

import pytest

from support.cluster.clusters import free_ports
from support.manual import ROOT
from support.processes.programs import Program
from support.upstream import source_of
from support.waiting import attempts

pytest.importorskip("celery")
pytest.importorskip("redis")

FILES = (
    "t/integration/test_tasks.py",
    "t/integration/test_inspect.py",
    "t/integration/test_canvas.py",
)
TIMEOUT = 3600  # seconds
PASSES_MIN = 204

# Most tests of chords are skipped unless the backend's URL begins with "redis". So the URL names the
# backend by the path of this module.
PLUGIN = "redis_like"

# The tests that may fail, each with the reason.
EXPLAINED = {
    "test_scheduled": "a delayed task waits in the database, and not in a worker",
    "test_asyncresult_forget_cancels_subscription": "inspects the subscriptions of Redis",
    "test_asyncresult_get_cancels_subscription": "inspects the subscriptions of Redis",
    "test_error_propagates_from_chord": "Celery expects it to fail with Redis, too",
}


@pytest.fixture
def redis_port(tmp_path):
    if shutil.which("redis-server") is None:
        pytest.skip("requires redis-server")
    [port] = free_ports(1)
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with Program(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as server:
        for _ in attempts():
            line = server.stdout.readline()
            assert line, "redis-server has exited"
            if "Ready to accept connections" in line:
                break
        yield port
        server.kill()


def run_suite(directory, redis_port, tests):
    """Return the outcome of each test, by its pytest id."""
    directory.mkdir()
    (directory / f"{PLUGIN}.py").write_text("from velocity.celery import ResultBackend\n")
    url, report = f"velocity://{directory}/db", directory / "report.xml"
    environment = os.environ | {
        "PYTHONPATH": f"{directory}{os.pathsep}{ROOT}",
        "TEST_BROKER": url,
        "TEST_BACKEND": f"{PLUGIN}:ResultBackend+{url}",
        "WORKER_LOGLEVEL": "INFO",
        "REDIS_HOST": "127.0.0.1",
        "REDIS_PORT": str(redis_port),
    }
    plugins = ["-p", PLUGIN, "-p", "celery.contrib.pytest", "-p", "no:cacheprovider"]
    options = ["-v", "--tb=short", f"--junitxml={report}", f"--basetemp={directory}/temporary"]
    with open(directory / "output.txt", "w") as output:
        subprocess.run(
            [sys.executable, "-m", "pytest", *plugins, *options, *tests],
            cwd=source_of("celery"),
            env=environment,
            stdout=output,
            stderr=output,
            timeout=TIMEOUT,
        )
    return {_id_of(case): _outcome_of(case) for case in ElementTree.parse(report).iter("testcase")}


def _id_of(case):
    module, _, group = case.get("classname").rpartition(".")
    return f"{module.replace('.', '/')}.py::{group}::{case.get('name')}"


def _outcome_of(case):
    tags = {child.tag for child in case}
    return "failed" if tags & {"failure", "error"} else "skipped" if "skipped" in tags else "passed"


def unexplained(outcomes):
    failed = [id for id, outcome in outcomes.items() if outcome == "failed"]
    return [id for id in failed if id.rpartition("::")[2] not in EXPLAINED]


@pytest.mark.timeout(2 * TIMEOUT)
def test_the_suite_of_celery(tmp_path, redis_port):
    outcomes = run_suite(tmp_path / "first", redis_port, FILES)
    if failed := unexplained(outcomes):  # Celery marks these tests as flaky, and also repeats them
        print("repeated:", *failed, sep="\n")
        outcomes |= run_suite(tmp_path / "second", redis_port, failed)
    counts = Counter(outcomes.values())
    print(dict(counts))
    assert not unexplained(outcomes), f"see {tmp_path}/second/output.txt"
    assert counts["passed"] >= PASSES_MIN
