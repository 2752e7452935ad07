"""A client's handle that is collected instead of closed disconnects without a warning."""

import gc
import warnings

import pytest

import velocity
from support.waiting import DEADLINE, eventually

HOLDERS = {
    "client": lambda db, address: velocity.connect(address, timeout=DEADLINE),
    "cursor": lambda db, address: db["users"].cursor(batch_size=1),
    "snapshot": lambda db, address: db.snapshot()["users"],
    "watch": lambda db, address: db["users"].watch(),
}


@pytest.fixture
def oldest_finalized_first():
    """A collection reorders the survivors. Without one, a socket precedes whatever holds it."""
    gc.collect()
    gc.disable()
    yield
    gc.enable()


@pytest.mark.parametrize("holder", HOLDERS)
def test_a_handle_in_a_reference_cycle(served, holder, oldest_finalized_first):
    address, owner = served
    owner.create_collection("users").put_many({str(n): {"n": n} for n in range(10)})
    with velocity.connect(address, timeout=DEADLINE) as db:
        cycle = [HOLDERS[holder](db, address)]
        cycle.append(cycle)
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            del cycle
            gc.collect()
        assert [str(each.message) for each in caught] == []
        eventually(lambda: owner.stats().extra["snapshots"] == 0)
        assert db["users"]["1"]["n"] == 1
