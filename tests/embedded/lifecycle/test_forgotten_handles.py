"""A handle from an earlier run of a notebook cell keeps a directory open. Errors point to it."""

import gc
import subprocess
import sys

import pytest

import velocity
from support.waiting import DEADLINE
from velocity import DatabaseLockedError

OUTPUTS = {
    "database": lambda db: db,
    "collection": lambda db: db["rows"],
    "result": lambda db: db["rows"].find(),
    "scan": lambda db: db["rows"].scan(),
    "queue": lambda db: db.queue("jobs"),
}


def run_cell_twice(path, output, **settings):
    """Return the output history, after closing the handle of the second run."""
    history = []
    for _ in range(2):
        db = velocity.open(path, **settings)
        db.create_collection("rows", if_not_exists=True).put("a", {})
        history.append(OUTPUTS[output](db))
    db.close()
    return history


@pytest.fixture
def no_automatic_collection():
    gc.disable()
    yield
    gc.enable()


@pytest.mark.parametrize("output", OUTPUTS)
@pytest.mark.parametrize("share", [False, True])
@pytest.mark.parametrize("call", ["open", "repair"])
def test_the_directory_is_free_once_the_history_is_cleared(
    call, share, output, tmp_path, no_automatic_collection
):
    def use():
        if call == "open":
            velocity.open(tmp_path / "data", share=not share).close()
        else:
            velocity.repair(tmp_path / "data", tmp_path / "saved")

    history = run_cell_twice(tmp_path / "data", output, share=share)
    with pytest.raises(DatabaseLockedError, match="closed every handle"):
        use()
    history.clear()
    use()


def test_restore_points_to_the_handle(tmp_path):
    [first, _] = run_cell_twice(tmp_path / "data", "database")
    with first:
        first.backup(tmp_path / "full.vdb")
        with pytest.raises(DatabaseLockedError, match="this or another process.*every handle"):
            velocity.restore(tmp_path / "full.vdb", tmp_path / "data")


@pytest.mark.parametrize(
    "arguments",
    [
        ["-m", "velocity", "compact", "-d", "data"],
        ["-c", "import velocity; velocity.open('data')"],
    ],
)
def test_another_process_points_to_the_handle(arguments, tmp_path):
    [first, _] = run_cell_twice(tmp_path / "data", "database")
    with first:
        command = [sys.executable, *arguments]
        done = subprocess.run(
            command, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE
        )
    assert "closed every handle" in done.stderr
