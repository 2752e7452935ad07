"""Erasing field names loses none, whatever writes concurrently and whenever the process dies."""

import os
import random
import signal
import sys
from contextlib import ExitStack
from subprocess import PIPE

import pytest

import velocity
from support import field_names
from support.field_names import KEYS, expected, progress_of
from support.processes.programs import Program

pytestmark = pytest.mark.slow

ROUNDS = 8


def run_writers(path, mode, seed, lifetime):
    """Return the steps that each writer has acknowledged."""
    command = [sys.executable, "-m", field_names.__name__, path, mode, str(seed), str(lifetime)]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    with Program(command, stdout=PIPE, text=True, env=environment) as program:
        output, _ = program.communicate()
    assert program.returncode in (0, -signal.SIGKILL)
    return dict(map(int, line.split()) for line in output.splitlines())


def check(db, seed):
    model, posts = expected(seed, progress_of(db)), db["posts"]
    assert {each.id: each.to_dict() for each in posts.scan()} == model
    for key in KEYS:
        found = {each.id for each in posts.find({f"likes.{key}": {"$gte": 0}})}
        assert found == {id for id, fields in model.items() if key in fields["likes"]}, key
    return model


@pytest.mark.parametrize("mode", ["memory-first", "persistent"])
@pytest.mark.parametrize("seed", [1, 2], indirect=True)
def test_documents_keep_their_names(tmp_path, seed, mode):
    rng, path = random.Random(seed), tmp_path / "data"
    with velocity.open(path) as db:
        db.create_collection("posts").create_index(f"likes.{KEYS[0]}")
        db.create_collection("progress")
        backups = [tmp_path / "full.vdb"]
        db.backup(backups[0])
    with ExitStack() as stack:
        reader = None
        for round in range(ROUNDS):
            if round == ROUNDS - 3:
                reader = stack.enter_context(velocity.open(path, read_only=True))
            acknowledged = run_writers(path, mode, seed, rng.randrange(2500))
            if rng.random() < 0.3:
                (path / "RUNS").unlink(missing_ok=True)  # recovery then reads every define
            if rng.random() < 0.3:
                continue
            with velocity.open(path, storage_mode=mode) as db:
                assert all(progress_of(db)[n] >= steps for n, steps in acknowledged.items())
                model = check(db, seed)
                backups.append(tmp_path / f"{round}.vdb")
                db.backup(backups[-1], since=backups[-2])
            if reader:
                reader.refresh(60)
                assert check(reader, seed) == model
            velocity.restore(backups, tmp_path / f"restored{round}")
            with velocity.open(tmp_path / f"restored{round}") as db:
                assert check(db, seed) == model
    with velocity.open(path, storage_mode=mode) as db:
        db.compact()
        live = repr(check(db, seed))
    stored = b"".join(file.read_bytes() for file in path.iterdir() if file.is_file())
    assert [key for key in KEYS[1:] if key not in live and key.encode() in stored] == []
    assert velocity.verify(path).ok
