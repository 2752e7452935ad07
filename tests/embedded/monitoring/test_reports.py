"""Events that an operator needs to know about are sent to the "velocity" logger."""

import logging
import subprocess
import sys

import pytest

import velocity
from support.crash.files import cut, image, segments, used_size
from support.processes.children import spawn
from velocity.py.embedded import opening


def texts(caplog, level):
    return [r.getMessage() for r in caplog.records if r.name == "velocity" and r.levelno == level]


def test_truncated_torn_tail_is_logged_at_open(tmp_path, caplog):
    with velocity.open(tmp_path / "data", flush_interval=3600) as db:
        db.create_collection("users").put("a", {"text": "x" * 100})
        crashed = image(tmp_path / "data", tmp_path / "crashed")
    last = segments(crashed)[-1]
    cut(last, used_size(last) - 8)
    with velocity.open(crashed):
        (text,) = texts(caplog, logging.WARNING)
        assert "truncated an incomplete write (torn tail)" in text
        assert last.name in text


@pytest.mark.needs("directory")
def test_taking_over_the_lock_of_a_killed_process_is_logged(persistent, caplog):
    holder = spawn("hold", str(persistent.path), "persistent")
    holder.read_ack()
    holder.kill()
    persistent.open()
    assert any(f"process {holder.pid} " in text for text in texts(caplog, logging.WARNING))
    caplog.clear()
    persistent.reopen()
    assert texts(caplog, logging.WARNING) == []


@pytest.mark.needs("single_node")
def test_slow_open_is_logged(persistent, caplog, monkeypatch):
    monkeypatch.setattr(opening, "SLOW_OPEN", 0)
    persistent.open()
    (text,) = texts(caplog, logging.WARNING)
    assert f"{persistent.path}: opening took" in text


def test_nothing_is_printed_where_logging_is_not_set_up():
    program = """
import logging, velocity
assert logging.getLogger("velocity").handlers, "no NullHandler"
logging.getLogger("velocity").warning("not to be seen")
"""
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=60
    )
    assert (done.returncode, done.stderr) == (0, "")
