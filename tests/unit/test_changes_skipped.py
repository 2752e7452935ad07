"""A feed reader omits exactly the batches in its `skipped` set."""

import random

import pytest

import velocity
from velocity._core.engine import ChangeReader


@pytest.mark.parametrize("seed", range(4), indirect=True)
def test_skipped_batches_are_omitted(tmp_path, small_segments, seed):
    """Batches are both shorter and longer than one read, and span many segments."""
    chance, skipped, expected, seen = random.Random(seed), set(), [], []
    with velocity.open(str(tmp_path), storage_mode="persistent") as db:
        jobs, others = db.create_collection("jobs"), db.create_collection("others")
        reader = ChangeReader(jobs, skipped=skipped)
        for batch in range(60):
            ids = [f"{batch}.{n}" for n in range(chance.choice([1, 3, 256, 700]))]
            sequence = db._backend.engine.apply_sequenced(
                ("put", c, id, {}, None, None) for id in ids for c in (jobs, others)
            )
            if chance.random() < 0.6:
                skipped.add(sequence)
            else:
                expected += ids
            if chance.random() < 0.3 and reader.read():
                seen += [change[1] for change in reader]
        while reader.read():
            seen += [change[1] for change in reader]
        assert seen == expected
        assert reader.sequence == sequence
