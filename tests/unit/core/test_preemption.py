"""Races that are too narrow for a stress test, with a rival call at each atomic access."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from support.waiting import DEADLINE

ROOT = Path(__file__).parents[3]
CORE, SUPPORT = ROOT / "velocity/_core", ROOT / "tests/support/preemption"
SOURCES = "platform/*.c", "base/*.c", "value/*.c", "log/mapped.c", "serve/protocol/fast_path.c"

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        sys.platform != "linux" or not shutil.which("cc"), reason="needs a compiler and GNU ld"
    ),
]


def run(*command):
    plain = {**os.environ, "LD_PRELOAD": ""}  # a sanitizer would report leaks
    return subprocess.check_output(command, env=plain, timeout=DEADLINE)


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    path = tmp_path_factory.mktemp("preemption") / "races"
    sources = [SUPPORT / "races.c", *(each for pattern in SOURCES for each in CORE.glob(pattern))]
    flags = "-std=gnu23", "-pthread", "-ffunction-sections", "-Wl,--gc-sections"
    run("cc", *flags, "-I", CORE, "-include", SUPPORT / "preempt.h", *sources, "-o", path)
    return path


@pytest.mark.parametrize(
    "race",
    [
        "last_name_is_numbered",
        "last_name_is_refused_inline",
        "projection_keeps_a_new_name",
        "fault_is_charged_to_its_mapping",
    ],
)
def test_a_rival_may_run_at_any_point(program, race):
    assert int(run(program, race)) >= 4
