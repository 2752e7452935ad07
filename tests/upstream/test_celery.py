"""Celery's own integration tests, from its source distribution.

Their tasks record what they do in a Redis server, which is neither the broker nor the backend.
"""

import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from xml.etree import ElementTree

import pytest

from support.cluster.clusters import free_ports
from support.manual import ROOT
from support.redis_server import redis_server, requires_redis
from support.upstream import source_of

pytest.importorskip("celery")
pytest.importorskip("redis")

FILES = (
    "t/integration/test_tasks.py",
    "t/integration/test_inspect.py",
    "t/integration/test_canvas.py",
)
STARTS_THE_WORKER = "t/integration/test_tasks.py::test_tasks::test_basic_task"
SHARDS = 4  # the tests mostly wait, so these run concurrently
TIMEOUT = 3600  # seconds
PASSES_MIN = 300

# Most tests of chords are skipped unless the backend's URL begins with "redis". So the URL names the
# backend by the path of this module.
PLUGIN = "redis_like"
PLUGIN_SOURCE = """
from velocity.celery import ResultBackend

def pytest_collection_modifyitems(items):
    items[:] = items[{shard}::{shards}]
"""

# The tests that may fail, each with the reason.
EXPLAINED = {
    "test_scheduled": "a delayed task waits in the database, and not in a worker",
    "test_asyncresult_forget_cancels_subscription": "inspects the subscriptions of Redis",
    "test_asyncresult_get_cancels_subscription": "inspects the subscriptions of Redis",
    "test_revoked_by_headers_complex_canvas": "exceeds its 20 seconds with Redis, too",
    "test_chord_on_error": "reads the chord's keys from Redis",
    "test_chord_header_id_duplicated_on_rabbitmq_msg_duplication": (
        "publishes a property that is not JSON. Celery expects it to fail with Redis, too"
    ),
    "test_error_propagates_from_chord": "Celery expects it to fail with Redis, too",
}


def run_suite(directory, redis_port, tests, shard=0, shards=1):
    """Return the outcome of each test, by its pytest id."""
    directory.mkdir()
    (directory / f"{PLUGIN}.py").write_text(PLUGIN_SOURCE.format(shard=shard, shards=shards))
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
    with redis_server(directory, redis_port), open(directory / "output.txt", "w") as output:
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
    return [id for id in failed if id.partition("[")[0].rpartition("::")[2] not in EXPLAINED]


@requires_redis
@pytest.mark.timeout(2 * TIMEOUT)
def test_the_suite_of_celery(tmp_path):
    source_of("celery")  # downloads it once, for all shards
    ports, outcomes = free_ports(SHARDS), {}

    def run_shard(shard):
        return run_suite(tmp_path / f"shard{shard}", ports[shard], FILES, shard, SHARDS)

    with ThreadPoolExecutor(SHARDS) as pool:
        for each in pool.map(run_shard, range(SHARDS)):
            outcomes |= each
    if failed := unexplained(outcomes):  # Celery marks these tests as flaky, and also repeats them
        print("repeated:", *failed, sep="\n")
        # Some tests wait for the session's worker without requesting its fixture.
        outcomes |= run_suite(tmp_path / "second", ports[0], [STARTS_THE_WORKER, *failed])
    counts = Counter(outcomes.values())
    print(dict(counts))
    assert not unexplained(outcomes), f"see {tmp_path}/second/output.txt"
    assert counts["passed"] >= PASSES_MIN
