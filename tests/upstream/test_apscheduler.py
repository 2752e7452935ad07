"""APScheduler's own tests of job stores, from its source distribution."""

from __future__ import annotations

import os
import re
import subprocess
import sys

import pytest

from support.manual import ROOT
from support.upstream import source_of
from support.waiting import DEADLINE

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
    (tmp_path / "test_suite.py").write_text(SUITE)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--tb=short", f"--basetemp={tmp_path}/temporary"],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": f"{source_of('apscheduler')}{os.pathsep}{ROOT}"},
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert done.returncode == 0, done.stdout
    assert int(re.search(r"(\d+) passed", done.stdout)[1]) >= PASSES_MIN, done.stdout
    print(done.stdout.splitlines()[-1])
