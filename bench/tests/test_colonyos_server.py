"""The end-to-end benchmark of ColonyOS servers."""

import subprocess
import sys
from contextlib import closing

import pytest

pytest.importorskip("httptools")

from bench.colonyos.end_to_end.__main__ import KEY_VARIABLE, main  # noqa: E402
from bench.colonyos.end_to_end.servers import Server, own_server  # noqa: E402
from bench.colonyos.end_to_end.workflows import SHAPES  # noqa: E402

SMALL = ["--count=256", "--rounds=1", "--executors=5", "--seconds=0.05", "--tasks=150"]
BUSY_CHILD = """
import subprocess, sys
subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.3: pass"])
print(flush=True)
input()
"""


def test_a_running_server_is_measured_and_left_empty(tmp_path, capsys, monkeypatch):
    with own_server(tmp_path / "other") as other, closing(other.connect()) as client:
        monkeypatch.setenv(KEY_VARIABLE, other.owner.key)
        main([other.url, "--pids", str(*other.pids), *SMALL, "--dir", str(tmp_path)])
        assert client.call(other.owner, "getcolonies") == []
    output = capsys.readouterr().out
    assert output.count("| VelocityDB |") == output.count("| Other |") == 5
    assert all(f"| {shape} |" in output for shape in SHAPES)


def test_cpu_time_includes_children_that_have_exited():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", BUSY_CHILD], **pipes) as parent:
        parent.stdout.readline()
        assert Server("", None, (parent.pid,)).cpu_seconds() >= 0.25
        parent.communicate(b"\n")
