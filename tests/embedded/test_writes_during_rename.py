"""A write that a rename overtakes fails, instead of changing the renamed collection."""

from contextlib import ExitStack

import pytest

import velocity
from support.held import Held
from support.store import contents
from support.waiting import DEADLINE
from velocity import NotFoundError

WRITES = {
    "put": lambda c, value: c.put("a", {"n": value}),
    "replace": lambda c, value: c.replace("a", {"n": value}),
    "update": lambda c, value: c.update("a", {"n": value}),
    "operators": lambda c, value: c.update("a", {"$push": {"list": value}}),
    "swap": lambda c, value: c.compare_and_swap("a", {"n": 1}, {"n": value}),
    "put_many": lambda c, value: c.put_many({"b": {}, "a": {"n": value}}),
    "claim": lambda c, value: c.find_one_and_update({"_id": "a"}, {"n": value}),
    "update_where": lambda c, value: c.update_where({"_id": "a"}, {"n": value}),
}
DELETES = {
    "delete": lambda c, value: c.delete("a"),
    "delete_many": lambda c, value: c.delete_many(["b", "a"]),
    "pop": lambda c, value: c.pop("a"),
}


def both(db):
    return contents(db["archive"]), contents(db["events"])


def rotate(db):
    db.rename_collection("events", "archive")
    db.create_collection("events")
    return both(db)


@pytest.mark.parametrize("write", WRITES)
def test_a_rename_while_the_write_is_encoded(write):
    rotated = []

    def convert(value):
        rotated.append(rotate(db))
        return 2

    with velocity.open(default=convert) as db:
        events = db.create_collection("events")
        events.put("a", {"n": 1})
        with pytest.raises(NotFoundError, match="'events' was renamed"):
            WRITES[write](events, object())
        assert [both(db)] == rotated


@pytest.mark.parametrize("served", [False, True], ids=["embedded", "served"])
@pytest.mark.parametrize("write", WRITES | DELETES)
def test_a_rename_while_the_write_reads_from_disk(write, served, tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        db.create_collection("events").put("a", {"n": 1})
    with velocity.open(tmp_path, storage_mode="persistent") as db, ExitStack() as stack:
        client = db
        if served:
            (address,) = velocity.serve(db, "127.0.0.1:0").addresses
            client = stack.enter_context(velocity.connect(address, timeout=DEADLINE))
        events = client["events"]
        held = Held(lambda: (WRITES | DELETES)[write](events, 2), anywhere=True)
        rotated = rotate(db)
        assert isinstance(held.end(), NotFoundError)
        assert both(db) == rotated
