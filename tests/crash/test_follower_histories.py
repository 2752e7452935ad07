"""A reader that is paused at random observes only states of the owner's history, in order (support/crash/histories.py)."""

import random
import signal

import pytest

import velocity
from support.crash.histories import make_history, progress, run_step
from support.processes.owner import Owner
from velocity._core import engine

LENGTH = 1200
SETTINGS = [{"storage_mode": "memory-first"}, {"storage_mode": "persistent"}, {"sync_writes": True}]


@pytest.fixture
def segments_of_a_few_windows():
    engine.segment_size_set(512 << 10)
    yield
    engine.segment_size_set(0)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4), indirect=True)
def test_reader_observes_a_random_history_in_order(seed, tmp_path, segments_of_a_few_windows):
    rng, directory = random.Random(seed), tmp_path / "data"
    (tmp_path / "progress").write_bytes(bytes(8))
    completed = progress(tmp_path / "progress")
    db = velocity.open(directory, **SETTINGS[seed % len(SETTINGS)])
    with Owner(directory, read_only=True) as reader:
        reader.do("db.close(); from support.crash.histories import check_history")
        reader.start(
            f"check_history({str(directory)!r}, {str(tmp_path / 'progress')!r}, {seed}, {LENGTH})"
        )
        resume = 0
        for number, step in enumerate(make_history(seed, LENGTH)[0], 1):
            if number == resume:
                reader.stop(signal.SIGCONT)
            elif number > resume and rng.random() < 0.03:
                reader.stop()
                resume = number + rng.choice([2, 10, 60])
            if step[0] == "reopen":
                db.close()
                db = velocity.open(directory, **rng.choice(SETTINGS))
            run_step(db, number, *step)
            completed[0] = number
        reader.stop(signal.SIGCONT)
        reader.ended()
    db.close()
