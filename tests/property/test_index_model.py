"""Indexes checked against plain documents: the ids under each key, after every kind of step."""

import pytest
from hypothesis import settings
from hypothesis.stateful import run_state_machine_as_test

from support.backends import DURABLE
from support.models.index_machine import IndexMachine

SETUPS = [("memory-only", False), *((mode, sync) for mode in DURABLE for sync in (False, True))]


@pytest.mark.slow
@pytest.mark.parametrize(("mode", "sync"), SETUPS)
def test_indexes_agree_with_the_model(mode, sync, tmp_path):
    class Chosen(IndexMachine):
        pass

    Chosen.mode, Chosen.sync, Chosen.root = mode, sync, tmp_path
    count = 12 if mode in DURABLE else 40
    run_state_machine_as_test(
        Chosen, settings=settings(max_examples=count, stateful_step_count=30, deadline=None)
    )
