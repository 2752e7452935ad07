"""Imports from pipes, and without space for temporary files."""

import json
import os
import resource
import subprocess
import sys

import pytest

import velocity
from support.importing import run
from support.processes.programs import Program
from support.waiting import DEADLINE


@pytest.fixture
def piped(tmp_path, monkeypatch):
    def piped(text, *options, ids="--auto-id"):
        reader, writer = os.pipe()
        with open(writer, "w") as pipe:
            pipe.write(text)
        with open(reader) as stdin:
            monkeypatch.setattr(sys, "stdin", stdin)
            code, messages = run("import", "-d", tmp_path, "-c", "c", ids, *options)
        with velocity.open(tmp_path) as db:
            return code, messages, len(db["c"]) if "c" in db else 0

    return piped


def command(directory):
    return [sys.executable, "-m", "velocity", "import", "-d", directory, "-c", "c", "--auto-id"]


def test_documents_before_an_invalid_line_are_stored(piped):
    code, messages, count = piped('{"n": 1}\n5\n{"n": 3}\n')
    assert (code, count) == (2, 1)
    assert messages.endswith("(1 document imported). Fix the line and resume with --skip 1\n")


def test_a_repeated_id_is_an_invalid_line(piped):
    lines = '{"n": 1}\n{"n": 2}\n{"n": 1}\n{"n": 3}\n'
    code, messages, count = piped(lines, ids="--id-field=n")
    assert (code, count) == (2, 2) and "line 3: an earlier line has the same id '1'" in messages
    assert messages.endswith("resume with --skip 2\n")
    assert piped(lines, "--on-error", "skip", ids="--id-field=n")[::2] == (1, 3)


def test_a_table_is_validated_first(piped):
    assert piped("k,n\na,1\nb,x\n", "--types", "n=int")[::2] == (2, 0)


def test_a_dry_run_stores_nothing(piped):
    assert piped('{"n": 1}\n', "--dry-run") == (0, "", 0)


@pytest.mark.slow
def test_an_endless_pipe_is_stored_and_its_errors_are_reported(tmp_path):
    with Program(
        [*command(tmp_path), "--on-error", "skip"], stdin=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        process.stdin.write(b'{"n": 1}\n5\n' + b'{"n": 1}\n' * 100_000)  # exceeds all buffers
        process.kill()
        assert b"line 2" in process.communicate()[1]
    with velocity.open(tmp_path) as db:
        assert len(db["c"]) > 1000


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["--insert-only"]])
def test_a_lack_of_temporary_space_names_the_remedy(options, tmp_path):
    path = tmp_path / "large.json"
    path.write_text(json.dumps([{"text": os.urandom(5000).hex()} for _ in range(400)]))
    result = subprocess.run(
        [*command(tmp_path / "db"), path, *options],
        capture_output=True,
        timeout=DEADLINE,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, 1 << 20)),
    )
    assert result.returncode == 1 and b"Set TMPDIR" in result.stderr
    assert not (tmp_path / "db").exists()
