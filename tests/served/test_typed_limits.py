"""The reads that a typed handle adds to a call do not make it exceed a server's limits."""

import dataclasses

import pytest

import velocity


@dataclasses.dataclass
class Page:
    text: str = "empty"
    views: int = 0


def test_samples_and_validation_beyond_query_memory():
    with (
        velocity.open(query_memory="2MB") as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(server.addresses[0]) as client,
    ):
        pages = client.create_collection("pages", type=Page)
        pages.put_many((str(n), Page("x" * 100_000)) for n in range(100))
        assert pages.count({"text": "empty"}) == 0
        with pytest.raises(velocity.MemoryLimitError, match="Nothing was changed.*batch_size"):
            pages.update_where({}, [{"$set": {"views": 1}}])
        assert pages.update_where({}, [{"$set": {"views": 1}}], batch_size=5) == 100
        assert pages.count({"views": 1}) == 100
