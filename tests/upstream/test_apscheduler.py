"""APScheduler's own tests of job stores, from its source distribution."""

import pytest

from support.upstream import run_suite

pytest.importorskip("apscheduler")

SUITE = """
import inspect
import pytest
from tests import test_jobstores as theirs
from tests.conftest import *
from tests.test_jobstores import create_add_job
from velocity.apscheduler import JobStore

@pytest.fixture
def jobstore(tmp_path):
    store = JobStore(f"velocity://{tmp_path.parent}/db")
    store.start(None, "velocity")
    yield store
    store.remove_all_jobs()
    store.shutdown()

@pytest.fixture
def persistent_jobstore(jobstore):
    return jobstore

globals().update({
    name: test
    for name, test in vars(theirs).items()
    if name.startswith("test_")
    and {"jobstore", "persistent_jobstore"} & set(inspect.signature(test).parameters)
})
"""
PASSES_MIN = 48


def test_the_suite_of_apscheduler(tmp_path):
    run_suite(SUITE, "apscheduler", PASSES_MIN, tmp_path)
