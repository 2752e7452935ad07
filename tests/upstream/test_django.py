"""Django's tests of cache backends, and of its immediate backend for tasks."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from support.manual import ROOT
from support.upstream import source_of

pytest.importorskip("django")

RUN_TIMEOUT = 900  # seconds

SETTINGS = """
DATABASES = dict(default=dict(ENGINE="django.db.backends.sqlite3"))
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
INSTALLED_APPS = ["cache", "tasks"]
SECRET_KEY = "test"
USE_TZ = False
"""
CACHE_TESTS = """
from cache import tests as theirs
from django.test import TestCase, override_settings

@override_settings(
    CACHES=theirs.caches_setting_for_tests(BACKEND="velocity.django.Cache", LOCATION={url!r})
)
class Ours(theirs.BaseCacheTests, TestCase):
    pass
"""

# Django has no suite for other task backends. With the worker run at once, ours acts like its own.
TASK_TESTS = """
from django.test import override_settings
from tasks import test_immediate_backend as theirs
from velocity.django import TaskBackend

class AtOnce(TaskBackend):
    def enqueue(self, task, args, kwargs):
        result = super().enqueue(task, args, kwargs)
        self.work_one()
        result.refresh()
        return result

@override_settings(
    TASKS=dict(default=dict(BACKEND="ours.AtOnce", QUEUES=[], OPTIONS=dict(url={url!r})))
)
class Ours(theirs.ImmediateBackendTestCase):
    pass
"""
TASK_FAILURES = {
    "test_using_correct_backend": "asserts that the class is ImmediateBackend",
    "test_cannot_get_result": "asserts that get_result is not supported",
    "test_cannot_refresh_result": "asserts that refresh is not supported",
    "test_cannot_pass_run_after": "asserts that run_after is not supported",
}


def run_suite(directory: Path, source: str):
    """Run `source` as the module `ours`. Return the number of passes, the failures and the log."""
    (directory / "ours.py").write_text(source.format(url=f"velocity://{directory}/data"))
    (directory / "our_settings.py").write_text(SETTINGS)
    path = source_of("django") / "tests"
    done = subprocess.run(
        [sys.executable, "-m", "django", "test", "--settings=our_settings", "ours"],
        cwd=directory,
        env=os.environ | {"PYTHONPATH": os.pathsep.join(map(str, [directory, path, ROOT]))},
        capture_output=True,
        text=True,
        timeout=RUN_TIMEOUT,
    )
    log = done.stderr
    assert (ran := re.search(r"^Ran (\d+) tests", log, re.MULTILINE)), log
    failed = set(re.findall(r"^(?:FAIL|ERROR): (\w+)", log, re.MULTILINE))
    skipped = sum(map(int, re.findall(r"skipped=(\d+)", log)))
    return int(ran[1]) - len(failed) - skipped, failed, log


def test_base_cache_tests(tmp_path):
    passed, failed, log = run_suite(tmp_path, CACHE_TESTS)
    assert not failed and passed >= 54, log


def test_immediate_backend_tests(tmp_path):
    passed, failed, log = run_suite(tmp_path, TASK_TESTS)
    assert failed <= set(TASK_FAILURES) and passed >= 15, log
