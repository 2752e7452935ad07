"""A read-only run_transaction in a read-only process, and when its snapshot is revoked."""

import pytest

import velocity
from support.blocks import outside

IDS = [f"d{n:04}" for n in range(1000)]


@pytest.mark.parametrize("reverse", [False, True])
@pytest.mark.parametrize("is_changed", [False, True])
def test_a_revoked_snapshot_continues_live_and_is_validated(reverse, is_changed):
    calls = []

    def revoke():
        with db.snapshot() as witness:
            for n in range(100):
                ballast.put(str(n), {"text": "y" * 100_000})
            with pytest.raises(velocity.HistoryLostError):
                witness["ballast"].get("0")

    def report(tx):
        scan = tx.scan("c", reverse=reverse)
        found = [next(scan)]
        if not calls or (len(calls) == 1 and is_changed):
            outside(db["c"].update_where, {}, {"$inc": {"n": 1}})
        if len(calls) == 1:
            outside(revoke)
        found += scan
        calls.append([each.id for each in found])
        return {each["n"] for each in found}

    with velocity.open(max_memory=16 << 20) as db:
        db.create_collection("c").put_many((id, {"n": 0}) for id in IDS)
        ballast = db.create_collection("ballast")
        for n in range(100):
            ballast.put(str(n), {"text": "x" * 100_000})
        assert db.run_transaction(report, max_attempts=3, timeout=None) == {1 + is_changed}
    assert calls == [sorted(IDS, reverse=reverse)] * (2 + is_changed)


def test_in_a_read_only_handle(tmp_path):
    def report(tx):
        before = tx.count("c")
        owner["c"].add({})
        reader.refresh()
        return before, tx.count("c")

    with velocity.open(tmp_path / "data") as owner:
        owner.create_collection("c")
        with velocity.open(tmp_path / "data", read_only=True) as reader:
            assert reader.run_transaction(report, max_attempts=2) == (1, 1)
