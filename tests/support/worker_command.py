"""Starts `velocity worker` in a temporary working directory."""

import os
import sys
from contextlib import ExitStack, suppress
from signal import SIGKILL
from subprocess import PIPE

import pytest

import velocity
from support.cluster.deployment import VELOCITY, environment_for
from support.processes.programs import Program
from support.waiting import DEADLINE

SHARED = "-d", "data", "--queue", "jobs"


@pytest.fixture
def start(tmp_path, monkeypatch):
    def start(*arguments):
        worker = Program(
            [*VELOCITY, "worker", *arguments],
            env=environment_for(sys.executable),
            stdout=PIPE,
            stderr=PIPE,
            text=True,
            start_new_session=True,
        )
        stack.callback(kill, worker)
        return worker

    def kill(worker):
        with worker, suppress(ProcessLookupError):
            os.killpg(worker.pid, SIGKILL)

    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack:
        yield start


def await_log(worker, text):
    assert any(text in line for line in iter(worker.stderr.readline, "")), text


def open_shared():
    return velocity.open("data", share=True, timeout=DEADLINE)
