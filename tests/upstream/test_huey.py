"""Huey's own tests, which are part of its wheel, with VelocityHuey in place of MemoryHuey."""

import os
import re
import subprocess
import sys

import pytest

from support.manual import ROOT
from support.waiting import DEADLINE

pytest.importorskip("huey")

SUITE = """
import itertools, os
from huey.tests import base, test_api, test_priority, test_signals, test_storage
from velocity.huey import VelocityHuey

numbers = itertools.count()

class Ours:
    def get_huey(self):
        name = f"test{next(numbers)}"
        return VelocityHuey(name, url=os.environ["URL"], utc=False, read_timeout=0.01, lease=3600)

class TestStorage(Ours, test_storage.StorageTests, base.BaseTestCase):
    pass

globals().update({
    name: type(name, (Ours, case), {})
    for module in (test_api, test_priority, test_signals)
    for name, case in vars(module).items()
    if getattr(case, "get_huey", None) is base.BaseTestCase.get_huey
    and case.__module__ == module.__name__
})
"""
PASSES_MIN = 141


def test_the_suite_of_huey(tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    settings = {"URL": f"velocity://{tmp_path}/db", "HUEY_SLOW_TESTS": "1", "PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--tb=short", "--show-capture=no"],
        cwd=tmp_path,
        env=os.environ | settings,
        capture_output=True,
        text=True,
        timeout=3 * DEADLINE,
    )
    assert done.returncode == 0, done.stdout
    assert int(re.search(r"(\d+) passed", done.stdout)[1]) >= PASSES_MIN, done.stdout
    print(done.stdout.splitlines()[-1])
