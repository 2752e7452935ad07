"""The end-to-end benchmark of ColonyOS servers."""

import subprocess
import sys
from contextlib import closing

import pytest

pytest.importorskip("httptools")

from bench import page, report  # noqa: E402
from bench.colonyos.end_to_end.measure import KEY_VARIABLE  # noqa: E402
from bench.colonyos.end_to_end.servers import Server, own_server  # noqa: E402
from bench.colonyos.end_to_end.workflows import SHAPES  # noqa: E402
from bench.tests.printed import wrong_ratios  # noqa: E402

SMALL = ["--only=colonyos-server", "--documents=1000", "--block-ms=0.1"]
BUSY_CHILD = """
import subprocess, sys
subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.3: pass"])
print(flush=True)
input()
"""


def test_a_running_server_is_measured_and_left_empty(tmp_path, capsys, monkeypatch):
    with own_server(tmp_path / "other") as other, closing(other.connect()) as client:
        monkeypatch.setenv(KEY_VARIABLE, other.owner.key)
        peer = ["--colonyos", other.url, "--colonyos-pids", str(*other.pids)]
        assert report.main([*SMALL, *peer, "--dir", str(tmp_path)]) == 0
        assert client.call(other.owner, "getcolonies") == []
    output = capsys.readouterr().out
    assert output.count("| VelocityDB |") == output.count("| ColonyOS |") == 5
    assert all(f"| {shape} |" in output for shape in SHAPES)
    assert wrong_ratios(output) == []
    page.check_rounds(output)


def test_section_is_skipped_without_a_server(capsys):
    assert report.main(SMALL) == 0
    assert "skipped: requires --colonyos" in capsys.readouterr().err


def test_cpu_time_includes_children_that_have_exited():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", BUSY_CHILD], **pipes) as parent:
        parent.stdout.readline()
        assert Server("", None, (parent.pid,)).cpu_seconds() >= 0.25
        parent.communicate(b"\n")
