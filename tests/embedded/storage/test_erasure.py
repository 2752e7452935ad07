"""After compact(), no file has the id or the values of a document that was removed."""

from __future__ import annotations

import errno
import random

import pytest

import velocity
from support.faults import fault
from support.idle import shifted_clock
from support.waiting import eventually
from velocity._core import engine

ID, INDEXED, PLAIN = SECRETS = ("Zq7vXw41pLm9", "Yh3nRt82kBd5", "Wc5jGs96fNa2")
REMOVALS = {
    "delete": lambda db, clock: db["users"].delete(ID),
    "clear": lambda db, clock: db["users"].clear(),
    "drop": lambda db, clock: db.drop_collection("users"),
    "expiry": lambda db, clock: clock.advance(7200),
}


def traces(directory):
    return {
        (secret, path.suffix)
        for path in directory.iterdir()
        for secret in SECRETS
        if secret.encode() in path.read_bytes()
    }


def load(directory, mode):
    rng = random.Random(1)
    with velocity.open(directory, storage_mode=mode) as db:
        users = db.create_collection("users")
        users.create_index("mail")
        for n in range(3):
            users.put_many((f"u{n}-{i}", {"mail": rng.randbytes(8).hex()}) for i in range(1000))
            users.put(ID, {"mail": INDEXED, "note": PLAIN, "n": n}, ttl=3600)
        assert next(users.scan()).id == ID
    assert {(ID, ".run"), (INDEXED, ".run"), (PLAIN, ".seg")} <= traces(directory)


@pytest.mark.parametrize("storage", ["memory-first", "persistent"])
@pytest.mark.parametrize("remove", REMOVALS.values(), ids=REMOVALS)
def test_compact_erases_a_removed_document(tmp_path, small_segments, storage, remove):
    load(tmp_path, storage)
    with velocity.open(tmp_path, storage_mode=storage) as db, shifted_clock(db) as clock:
        remove(db, clock)
        db.compact()
        assert not traces(tmp_path)
    assert not traces(tmp_path) and velocity.verify(tmp_path).ok


def test_compact_erases_it_from_index_files_that_cannot_be_updated(tmp_path, request):
    load(tmp_path, "persistent")
    request.addfinalizer(lambda: engine.write_buffer_size_set(0))
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        users = db["users"]
        mail = users["u1-1"]["mail"]
        users.delete(ID)
        db.flush()
        with fault("write", errno.EIO):
            engine.write_buffer_size_set(1)
            users.delete("u0-0")
            eventually(lambda: "cannot write" in db.health().checks["recovery"])
        db.compact()
        assert not traces(tmp_path)
        assert users.find_one({"mail": mail}).id == "u1-1" and len(list(users.scan())) == 2999
    assert velocity.verify(tmp_path).ok
