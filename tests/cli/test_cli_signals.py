"""A signal stops a server, wherever it interrupts the main thread."""

from __future__ import annotations

import subprocess
import sys

from support.waiting import DEADLINE

INTERRUPT_EACH_LINE = """
import itertools, signal, sys
from velocity.py.cli.serving.signals import handling_signals

for target in itertools.count():
    events = itertools.count()

    def trace(frame, event, argument):
        if next(events) == target:
            signal.raise_signal(signal.SIGTERM)
        return trace

    with handling_signals() as signals:
        sys.settrace(trace)
        signals.wait_for_shutdown(0.001)
        sys.settrace(None)
        if next(events) <= target:
            assert not signals.shutdown
            break
        assert signals.wait_for_shutdown(3600)
print(target)
"""


def test_a_signal_at_any_line_of_the_wait_is_noticed():
    command = [sys.executable, "-c", INTERRUPT_EACH_LINE]
    lines = subprocess.check_output(command, timeout=DEADLINE)
    assert int(lines) > 1
