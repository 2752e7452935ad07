"""A validated update that keeps conflicting raises, or continues in smaller batches."""

import dataclasses

import pytest

import velocity


@pytest.fixture(params=["embedded", "client"])
def db(request):
    with (
        velocity.open() as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(server.addresses[0]) as client,
    ):
        yield db if request.param == "embedded" else client


def lines_with_a_rival(db, rival):
    """Return a typed collection. `rival` runs between the read and the write of each update."""
    plain = db.create_collection("lines")

    @dataclasses.dataclass
    class Line:
        count: int
        total: int = 0

        def __post_init__(self):
            self.total = 10 * self.count
            rival(plain, self)

    return db.collection("lines", type=Line)


@pytest.mark.slow
@pytest.mark.parametrize(
    "write",
    [
        lambda lines: lines.update("a", {"count": 2}),
        lambda lines: lines.update_where({}, {"count": 2}),
        lambda lines: lines.compare_and_swap("a", {"count": 1}, {"count": 2}),
    ],
    ids=["update", "update_where", "swap"],
)
def test_a_document_that_keeps_changing_is_never_written_unvalidated(db, write):
    lines = lines_with_a_rival(db, lambda plain, _: plain.update("a", {"$inc": {"hits": 1}}))
    lines.untyped.put("a", {"count": 1, "total": 10})
    with pytest.raises(velocity.ConflictError, match="Nothing was changed"):
        write(lines)
    assert lines.untyped.count({"count": 1, "total": 10}) == 1


@pytest.mark.slow
def test_a_large_update_gives_up_early_and_batches_finish(db):
    count, conflicts = 3000, []

    def rival(plain, line):
        """Each batch that has both the first and the last document conflicts."""
        if line.count == count and plain["0000"]["count"] == 0:
            conflicts.append(plain.update("0000", {"$inc": {"hits": 1}}))

    lines, increment = lines_with_a_rival(db, rival), {"$inc": {"count": 1}}
    lines.untyped.put_many((f"{n:04}", {"count": n, "total": 10 * n}) for n in range(count))
    with pytest.raises(velocity.ConflictError, match="pass batch_size"):
        lines.update_where({}, increment)
    assert 0 < len(conflicts) < 30
    assert lines.update_where({}, increment, batch_size=count) == count
    stored = [(each["count"], each["total"]) for each in lines.untyped.values()]
    assert stored == [(n, 10 * n) for n in range(1, count + 1)]


@pytest.mark.slow
def test_a_large_update_that_derives_nothing_is_not_written_unvalidated(db):
    count, plain = 3000, db.create_collection("stock")

    @dataclasses.dataclass
    class Stock:
        count: int
        unit: str = "kg"

        def __post_init__(self):
            if self.count < 0:
                raise ValueError("the stock is negative")
            if self.count == count - 1:
                plain.update("0001", {"$inc": {"hits": 1}})

    stock, decrement = db.collection("stock", type=Stock), {"$inc": {"count": -1}}
    plain.put_many((f"{n:04}", {"count": n}) for n in range(1, count + 1))
    with pytest.raises(velocity.ConflictError, match="pass batch_size"):
        stock.update_where({}, decrement)
    assert [each["count"] for each in plain.values()] == list(range(1, count + 1))
