"""The unit in docs/operations/systemd.md is valid, and its command stops as the unit expects."""

import configparser
import os
import shlex
import shutil
import subprocess
import sys
from contextlib import suppress

import pytest

import velocity
from support.manual import ROOT, blocks_of, read_page
from support.processes.programs import Program
from support.waiting import DEADLINE, attempts

pytestmark = pytest.mark.slow

TASKS = """
import subprocess
import velocity

emails = velocity.open("data", share=True).queue("emails", keep=3600)

def send(job):
    with subprocess.Popen(["cat", "mail"], stdout=subprocess.PIPE, text=True) as program:
        print("started")
        return program.stdout.read()
"""


@pytest.fixture
def unit(tmp_path):
    """The unit's file, for an application in the temporary directory."""
    blocks = blocks_of(read_page("docs/operations/systemd.md"))
    (text,) = (block.source for block in blocks if block.language == "ini")
    text = text.replace("/srv/app/.venv/bin/velocity", f"{sys.executable} -m velocity")
    path = tmp_path / "app-worker.service"
    path.write_text(text.replace("/srv/app", str(tmp_path)))
    return path


def open_once_read(fifo):
    for _ in attempts(lambda: "the handler's program does not read"):
        with suppress(OSError):
            return open(os.open(fifo, os.O_WRONLY | os.O_NONBLOCK), "w")


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
def test_systemd_accepts_the_unit(unit):
    command = ["systemd-analyze", "verify", unit]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stderr
    assert unit.name not in done.stderr  # an invalid setting is only a warning


def test_sigterm_to_the_main_process_lets_a_job_and_its_program_finish(unit, tmp_path):
    parser = configparser.ConfigParser()
    parser.read(unit)
    service = parser["Service"]
    command = shlex.split(service["ExecStart"])
    assert service["KillMode"] == "mixed"
    assert service.getint("TimeoutStopSec") >= int(command[command.index("--grace") + 1]) + 10
    name, value = service["Environment"].split("=")
    options = {
        "cwd": service["WorkingDirectory"],
        "env": os.environ | {"PYTHONPATH": str(ROOT), name: value},
    }
    (tmp_path / "tasks.py").write_text(TASKS)
    os.mkfifo(tmp_path / "mail")
    with (
        velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db,
        Program(command, stdout=subprocess.PIPE, text=True, **options) as worker,
    ):
        emails = db.queue("emails", keep=3600)
        id = emails.put(1)
        assert worker.stdout.readline() == "started\n"
        with open_once_read(tmp_path / "mail") as mail:
            worker.terminate()
            mail.write("sent")
        assert worker.wait(DEADLINE) == 0
        assert emails.get(id).result == "sent"
