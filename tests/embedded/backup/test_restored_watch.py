"""A change stream does not resume in a restored database with a number of the original."""

import pytest

import velocity


def write(directory, count):
    """Write that many batches, and return the last sequence number."""
    with velocity.open(directory) as db:
        orders = db.create_collection("orders", if_not_exists=True)
        for n in range(count):
            orders.put(str(n), {})
        return db.stats().sequence


def restore(source, target):
    with velocity.open(source) as db:
        db.backup(f"{target}.vdb")
    velocity.restore(f"{target}.vdb", target)


@pytest.mark.parametrize("copy", [restore, velocity.repair])
def test_the_numbers_of_earlier_databases_are_rejected(tmp_path, copy):
    saved = [write(tmp_path / "a", 5)]
    for source, target in ("ab", "bc"):
        copy(tmp_path / source, tmp_path / target)
        last = write(tmp_path / target, 20 * len(saved))
        with velocity.open(tmp_path / target) as db:
            for since in saved:
                with pytest.raises(velocity.HistoryLostError) as lost:
                    db["orders"].watch(since=since)
                db["orders"].watch(since=lost.value.floor).close()
        saved.append(last)


@pytest.mark.parametrize("options", [{}, {"read_only": True}, {"share": True}])
def test_its_own_numbers_and_its_full_history_are_valid(tmp_path, options):
    write(tmp_path / "a", 2)
    restore(tmp_path / "a", tmp_path / "b")
    before, last = write(tmp_path / "b", 0), write(tmp_path / "b", 1)
    with velocity.open(tmp_path / "b", **options) as db:
        with db["orders"].watch(since=before) as changes:
            assert changes.next(0).sequence == last
        with db["orders"].watch(since=0) as changes:
            assert [changes.next(0).kind for _ in range(3)] == ["insert", "insert", "update"]
