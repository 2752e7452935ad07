"""Copies of a stop signal, in a program that continues after `Queue.work` has returned."""

import subprocess
import sys
from signal import SIGINT, SIGTERM

import pytest

from support.cluster.deployment import environment_for
from support.waiting import DEADLINE

PROGRAM = """
import itertools, os, signal, sys, time, velocity
number = int(sys.argv[1])
signal.signal(signal.SIGINT, signal.default_int_handler)
queue = velocity.open().queue("jobs")
for _ in range(2):
    queue.put(0)
    queue.work(lambda job: os.kill(os.getpid(), number))
for copies in itertools.count():
    print(copies, flush=True)
    signal.raise_signal(number)
    time.sleep(0.05)
"""


@pytest.mark.slow
@pytest.mark.parametrize("number", [SIGTERM, SIGINT])
def test_a_late_copy_is_ignored_and_a_later_signal_has_its_usual_effect(number):
    command = [sys.executable, "-c", PROGRAM, str(number.value)]
    environment = environment_for(sys.executable)
    done = subprocess.run(command, env=environment, capture_output=True, timeout=DEADLINE)
    assert done.returncode == -number
    assert 1 < len(done.stdout.split()) <= 21
