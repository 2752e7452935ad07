"""Snapshots of several ages equal copies of a dict, whatever happens to the live data."""

import random

import pytest

import velocity
from support.seeds import SEED
from support.snapshot_model import History
from support.threads import repeating
from velocity._core.engine import retention_switch_off

SIZE = 1600  # documents; more than fit in the cache of the persistent mode
STEPS = [40, pytest.param(400, marks=pytest.mark.slow)]

pytestmark = pytest.mark.usefixtures("small_segments")


@pytest.mark.parametrize("steps", STEPS)
def test_snapshots_equal_the_model(db, steps):
    history, rng = History(db, SEED + steps, SIZE), random.Random(SEED)
    history.open_snapshot()
    with repeating(lambda _: history.check_snapshot(rng)):
        history.run(steps)
    history.close()


@pytest.mark.parametrize("steps", STEPS)
def test_snapshots_of_a_read_only_handle_equal_the_model(persistent, steps):
    db = persistent.open()
    with velocity.open(**persistent.settings(read_only=True)) as reader:
        history = History(db, SEED + steps + 1, SIZE, reader)
        history.run(steps)
        history.close()


@pytest.mark.slow
@pytest.mark.parametrize("hash_mask", [0xFFC0_0000_FFFF_FFFF], indirect=True)
def test_documents_that_share_tags(hash_mask, store):
    history = History(store.open(), SEED, SIZE)
    history.run(100)
    history.close()


def test_the_model_fails_without_retention(scratch):
    history = History(scratch.open(), SEED, 200)
    retention_switch_off(True)
    try:
        with pytest.raises(AssertionError):
            history.run(60)
    finally:
        retention_switch_off(False)
