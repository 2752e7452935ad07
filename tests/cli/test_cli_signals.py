"""A server acts on a signal, wherever and whenever it interrupts the main thread."""

import signal
import subprocess
import sys

import pytest

from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

INTERRUPT_EACH_LINE = """
import itertools, signal, sys
from velocity.py.tools.cli.serving.signals import handling_signals

for target in itertools.count():
    events = itertools.count()

    def trace(frame, event, argument):
        if next(events) == target:
            signal.raise_signal(signal.SIGTERM)
        return trace

    with handling_signals() as signals:
        sys.settrace(trace)
        signals.wait_for_shutdown(0.001, print)
        sys.settrace(None)
        if next(events) <= target:
            assert not signals.shutdown
            break
        assert signals.wait_for_shutdown(3600, print)
print(target)
"""


def test_a_signal_at_any_line_of_the_wait_is_noticed():
    command = [sys.executable, "-c", INTERRUPT_EACH_LINE]
    lines = subprocess.check_output(command, timeout=DEADLINE)
    assert int(lines) > 1


# A handler outlasts the wait that it interrupts, as any handler can on a busy server.
SLOW_HANDLER = """
import os, signal, sys, time
from velocity.py.tools.cli.program import main

def outlast_the_wait(number, frame):
    time.sleep(0.3)
    os.write(2, b"handled\\n")

signal.signal(signal.SIGUSR1, outlast_the_wait)
sys.exit(main(sys.argv[1:]))
"""


@pytest.mark.slow
def test_sighup_is_applied_after_a_handler_has_outlasted_the_wait(tmp_path):
    grants, log = tmp_path / "grants.toml", tmp_path / "log"
    grants.write_text(f'[[access]]\nrole = "admin"\ntoken_hashes = ["sha256:{"0" * 64}"]\n')
    command = [sys.executable, "-c", SLOW_HANDLER, "serve", "-d", tmp_path / "data"]
    with (
        log.open("w") as output,
        Program([*command, "--config", grants], stdout=output, stderr=output) as server,
    ):
        eventually(lambda: "velocity.sock" in log.read_text())
        for count in range(1, 4):
            server.send_signal(signal.SIGUSR1)
            eventually(lambda count=count: log.read_text().count("handled") == count)
            server.send_signal(signal.SIGHUP)
            eventually(lambda count=count: log.read_text().count("reloaded the grants") == count)
        server.terminate()
        assert server.wait(DEADLINE) == 0


def test_a_killed_server_would_leave_no_process_behind(tmp_path):
    """The resource tracker of `multiprocessing` would stay, and warn of a leaked semaphore."""
    psutil = pytest.importorskip("psutil")
    command = [sys.executable, "-m", "velocity", "serve", "-d", tmp_path / "data"]
    with Program(command, stderr=subprocess.PIPE, text=True) as server:
        assert "data is stored" in server.stderr.readline()
        assert not psutil.Process(server.pid).children()
        server.kill()


# The command gets a signal, and then more of them while it cleans up.
SIGNALS_DURING_CLEANUP = """
import argparse, contextlib, itertools, signal, sys, time
from velocity.py.tools.cli.common.running import run_command
from velocity.py.tools.cli.serving.signals import handling_signals

def run(options):
    with handling_signals() if options.command == "serve" else contextlib.nullcontext():
        try:
            signal.raise_signal(int(sys.argv[2]))
        finally:
            for copies in itertools.count():
                print(copies, flush=True)
                signal.raise_signal(int(sys.argv[2]))
                time.sleep(0.05)

run_command(argparse.Namespace(command=sys.argv[1], run=run))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "number"),
    [("serve", signal.SIGTERM), ("serve", signal.SIGINT), ("export", signal.SIGTERM)],
)
def test_a_copy_of_a_signal_is_ignored_and_a_later_one_ends_the_command(name, number):
    command = [sys.executable, "-c", SIGNALS_DURING_CLEANUP, name, str(number.value)]
    done = subprocess.run(command, capture_output=True, timeout=DEADLINE)
    assert done.returncode == -number
    assert 1 < len(done.stdout.split()) <= 21
