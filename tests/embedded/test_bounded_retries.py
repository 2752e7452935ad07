"""A loop that repeats after a concurrent change of structure ends with an error."""

import itertools

import pytest

import velocity
from velocity._core.engine import file_watch
from velocity.py.api.handles import CollectionEntries
from velocity.py.api.writes import attempts


@pytest.fixture(autouse=True)
def no_backoff(monkeypatch):
    monkeypatch.setattr(attempts, "BACKOFF_MAX", 0)


def test_lookup_of_a_collection_that_is_always_replaced():
    entries = CollectionEntries()
    with velocity.open() as db:

        def recreate():
            db.drop_collection("a")
            return db.create_collection("a")

        def overtaken():
            handle = recreate()
            entries.refresh("a", recreate)
            return handle

        db.create_collection("a")
        with pytest.raises(velocity.ConflictError, match="all 100 attempts .* drops or renames"):
            entries.refresh("a", overtaken)


@pytest.mark.slow
def test_opening_a_directory_that_is_always_replaced(tmp_path):
    link, numbers = tmp_path / "data", itertools.count()

    def replace(*_):
        (target := tmp_path / str(next(numbers))).mkdir()
        (new := target.with_suffix(".link")).symlink_to(target)
        new.replace(link)

    def after_sync(point, *_):
        if point == "sync":
            replace()

    replace()
    file_watch(after_sync)
    try:
        with pytest.raises(velocity.ConflictError, match="replacements of the data directory"):
            velocity.open(link)
    finally:
        file_watch(None)
