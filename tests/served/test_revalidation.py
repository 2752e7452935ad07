"""Clients commit transactions with queries beside other writers, whichever server they reach."""

import itertools
import os
import signal

import pytest

import velocity
from support.processes.owner import Owner
from support.threads import repeating
from support.waiting import DEADLINE
from velocity.py.api.transactions import revalidation


def searching(db):
    tx = db.transaction()
    tx.find("c", {"n": {"$lt": 5}}, sort="n", limit=2)
    list(itertools.islice(tx.scan("c"), 2))
    tx.put("c", "total", {"total": tx.count("c", {"n": {"$lt": 5}})})
    return tx


def fill(db):
    db.create_collection("c").put_many((f"d{n}", {"n": n}) for n in range(8))


def test_every_commit_succeeds_beside_a_constant_writer(monkeypatch):
    monkeypatch.setattr(revalidation, "SHORT_COUNT", 0)
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        fill(db)
        with (
            velocity.connect(*server.addresses, timeout=DEADLINE) as client,
            repeating(lambda n: db["c"].put("d3", {"n": 3 + n % 2})),
        ):
            for _ in range(20):
                searching(client).commit()
        assert db["c"]["total"].version == 20


@pytest.mark.slow
@pytest.mark.parametrize("n", [4, 9])
def test_the_next_owner_validates_the_searches(tmp_path, n):
    with Owner(tmp_path / "data", share=True) as owner:
        with velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
            fill(db)
            tx = searching(db)
            db["c"].put("new", {"n": n})
            owner.stop(signal.SIGKILL)
            assert len(db["c"]) == 9 and db.owner == os.getpid()
            if n < 5:
                with pytest.raises(velocity.ConflictError, match="a query's result"):
                    tx.commit()
            else:
                tx.commit()
            assert ("total" in db["c"]) is (n >= 5)
