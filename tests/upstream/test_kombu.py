"""kombu's own tests of transports, from its source distribution."""

from __future__ import annotations

import os
import re
import subprocess
import sys

import pytest

from support.manual import ROOT
from support.upstream import source_of
from support.waiting import DEADLINE

pytest.importorskip("celery")

SUITE = """
import kombu
import pytest
from t.integration import common
import velocity.celery

@pytest.fixture
def connection(tmp_path):
    return kombu.Connection(f"velocity://{tmp_path.parent}/db")

@pytest.fixture
def invalid_connection(tmp_path):
    return kombu.Connection("velocity://?socket=missing.sock&timeout=0")

class TestBasic(common.BasicFunctionality): pass
class TestExchanges(common.BaseExchangeTypes): pass
class TestTimeToLive(common.BaseTimeToLive): pass
class TestPriority(common.BasePriority): pass
class TestMessage(common.BaseMessage): pass
class TestEventLoop(common.BaseEventLoop): pass
"""
PASSES_MIN = 30


def test_the_suite_of_kombu(tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--tb=short", f"--basetemp={tmp_path}/temporary"],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": f"{source_of('kombu')}{os.pathsep}{ROOT}"},
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert done.returncode == 0, done.stdout
    assert int(re.search(r"(\d+) passed", done.stdout)[1]) >= PASSES_MIN, done.stdout
    print(done.stdout.splitlines()[-1])
