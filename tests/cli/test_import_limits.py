"""Delimited text that exceeds a limit is rejected in one line, within a limit of memory."""

import bz2
import json
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.importing import imported
from support.waiting import DEADLINE

ROOT = Path(velocity.__file__).parents[1]
MEMORY = 400 << 20  # in addition to the address space that the interpreter starts with
PROGRAM = f"""
import resource, sys
from velocity.py.tools.cli import main
with open("/proc/self/statm") as status:
    limit = int(status.read().split()[0]) * resource.getpagesize() + {MEMORY}
resource.setrlimit(resource.RLIMIT_AS, (limit, limit))
sys.exit(main(sys.argv[1:]))
"""
EXCESSIVE = {
    "an endless line": (lambda: b"a,b\n" + b"x" * (20 << 20), "at most 16,777,216 characters"),
    "an unclosed quote": (lambda: b'a,b\n1,"' + b"some text\n" * (2 << 20), "is not closed"),
    "millions of columns": (lambda: b"ab," * 5_000_000 + b"\n1\n", "at most 100,000 cells"),
    "millions of cells": (lambda: b"a,b\n" + b'"a\n",' * 3_000_000, "at most 100,000 cells"),
    "a compressed line": (lambda: bz2.compress(b"x" * (1 << 20)) * 9999, "16,777,216 characters"),
    "compressed rows": (lambda: bz2.compress(b"\n" * (1 << 20)) * 9999, "at most 256 MiB or 500"),
}


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces RLIMIT_AS")
@pytest.mark.parametrize("what", EXCESSIVE)
def test_excessive_input_is_rejected(what, tmp_path):
    content, message = EXCESSIVE[what]
    (tmp_path / "file.csv").write_bytes(content())
    arguments = ["import", tmp_path / "file.csv", "-d", tmp_path / "data", "-c", "t", "--auto-id"]
    command = [sys.executable, "-c", PROGRAM, *arguments]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)
    assert (done.returncode, done.stderr.count("\n")) == (2, 1) and message in done.stderr
    assert not (tmp_path / "data").exists()


def test_delimiters_in_a_quoted_cell_are_not_columns(tmp_path):
    cell = '"x",' * 200_000
    quoted = cell.replace('"', '""')
    assert imported(tmp_path, f'a,b\n1,"{quoted}"\n').rows == [{"a": 1, "b": cell}]


def test_short_rows_cannot_multiply_a_wide_header(tmp_path):
    outcome = imported(tmp_path, ",".join(f"c{n}" for n in range(2000)) + "\nx\n")
    assert outcome.code == 2 and "line 2: a row may lack at most 1,000 cells" in outcome.messages


@pytest.mark.slow
@pytest.mark.parametrize("format", ["json", "msgpack"])
def test_documents_near_the_limit_are_not_rejected_by_their_estimate(format, tmp_path):
    dump = pytest.importorskip("msgpack").packb if format == "msgpack" else json.dumps
    documents = [{"v": ['é"]}\\' + "x" * 990] * 16_700}, {"v": [[1.5, 2.5]] * 150_000}, {"v": 1}]
    content = (b"" if format == "msgpack" else "\n").join(map(dump, documents))
    assert imported(tmp_path, content, "", f"file.{format}").rows == documents
