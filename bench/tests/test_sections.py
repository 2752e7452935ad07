"""Each part of the report runs by itself, too."""

import shutil

import pytest

from bench.workloads.columns import frames
from bench.workloads.documents import embedded, threads
from bench.workloads.processes import failover, read_only, sharing_overhead
from bench.workloads.storage import backups, commits, footprint, space

ALONE = {
    backups: ["--count", "1000", "--rounds", "1"],
    commits: ["--rounds", "1", "--seconds", "0.01"],
    embedded: ["--count", "1000", "--rounds", "1"],
    read_only: ["--count", "1000", "--rounds", "1"],
    footprint: ["--rounds", "1"],
    frames: ["--count", "1000", "--rounds", "1"],
    failover: ["--count", "1000", "--rounds", "1", "--seconds", "0.01"],
    threads: ["--count", "1000", "--rounds", "1"],
}


@pytest.mark.parametrize("module", ALONE, ids=lambda module: module.__name__)
def test_alone(module, tmp_path, capsys):
    module.main([*ALONE[module], "--dir", str(tmp_path)])
    assert capsys.readouterr().out.startswith("**")
    assert not list(tmp_path.iterdir())


@pytest.mark.skipif(not shutil.which("valgrind"), reason="it needs valgrind")
def test_instructions_are_counted(tmp_path, capsys):
    sharing_overhead.main(["--count", "100", "--dir", str(tmp_path)])
    assert "| compare_and_swap |" in capsys.readouterr().out


def test_settled_is_what_stays(tmp_path):
    file = tmp_path / "file"
    file.write_bytes(bytes(8192))
    size, seconds = space.settle(tmp_path, quiet=0.05)
    assert (size, seconds) == (8192, 0)
