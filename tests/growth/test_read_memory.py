"""The memory of joins, sorts and pages follows the cache and the result, not the collection."""

import json
import os
import subprocess
import sys

import pytest

from support import large_reads
from support.scan_memory import STATUS
from support.waiting import DEADLINE

MOST = 48 << 20  # bytes; each collection takes more


@pytest.mark.slow
@pytest.mark.skipif(
    not STATUS.exists() or bool(os.environ.get("LD_PRELOAD")), reason="needs Linux and its malloc"
)
@pytest.mark.parametrize(("count", "size"), [(15_000, 8000), (120, 1 << 20), (100_000, 50)])
def test_no_read_with_a_small_result_holds_the_collection(tmp_path, count, size):
    large_reads.store(tmp_path, count, size)
    command = [sys.executable, "-m", "support.large_reads", tmp_path]
    variables = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    output = subprocess.check_output(command, env=variables, timeout=DEADLINE)
    assert {name: size for name, size in json.loads(output).items() if size > MOST} == {}
