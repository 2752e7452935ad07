"""remove_in_pieces, with writes at the moment between the query for a piece and its removal."""

from __future__ import annotations

import pytest

import velocity
from velocity.py.colonyos.storage.pieces import PIECE, remove_in_pieces

OWN = {"colony": "c"}


@pytest.fixture
def jobs():
    with velocity.open(timeout=0.01) as db:
        db.create_collection("jobs").put_many((f"{n}", OWN) for n in range(2 * PIECE + 1))
        db["jobs"]["kept"] = {"colony": "d"}
        yield db


def test_documents_that_keep_changing_are_removed(jobs):
    def change(ids):
        for id in ids[::5]:
            jobs.update("jobs", id, {"$inc": {"n": 1}})

    remove_in_pieces(jobs, "jobs", OWN, before=change)
    assert list(jobs["jobs"]) == ["kept"]


def test_removal_gives_up_if_documents_are_added_as_fast(jobs):
    def add(ids):
        for _ in ids:
            jobs.add("jobs", OWN)

    with pytest.raises(velocity.ConflictError, match="'jobs' timed out.*repeat the call"):
        remove_in_pieces(jobs, "jobs", OWN, before=add)
