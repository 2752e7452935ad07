"""The worker that measures a test's calls."""

import os
import platform
import shutil
from contextlib import ExitStack, closing
from functools import lru_cache

import pytest

from support.growth import meter
from support.growth.worker import Worker


@pytest.fixture(scope="session")
def variables(tmp_path_factory):
    if platform.libc_ver()[0] != "glibc" or os.environ.get("LD_PRELOAD"):
        pytest.skip("malloc lacks counters: they require glibc, and no sanitizer")
    if not shutil.which("cc"):
        pytest.skip("needs a compiler")
    return meter.build(tmp_path_factory.mktemp("meter"))


@pytest.fixture(scope="module")
def worker_for(variables, tmp_path_factory):
    """Consecutive tests of one backend and state share a worker, and so its databases."""

    @lru_cache(maxsize=1)
    def start(backend, cold):
        running.close()
        worker = Worker(backend, cold, tmp_path_factory.mktemp("growth"), variables)
        return running.enter_context(closing(worker))

    with ExitStack() as running:
        yield start
