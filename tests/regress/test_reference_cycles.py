"""Databases freed by the garbage collector, which clears the objects of a cycle in
arbitrary order."""

import gc

import pytest

import velocity
from velocity._core.engine import Engine
from velocity._core.filter import Filter


@pytest.mark.slow
def test_collecting_a_database_with_a_partial_index_does_not_crash():
    """Once cleared, the index filter treated the collection's name dictionary as its own and freed
    it, so closing the database freed it again. The filter was also freed while the database still
    used it. Free-threaded interpreters always triggered this."""
    for n in range(20):
        db = velocity.open()
        users = db.create_collection("users")
        users.create_index(["name"], where={"age": {"$gt": n}})
        users.put("u", {"name": "Ada", "age": 36}, ttl=3600)
        cycle = [db, users]
        cycle.append(cycle)
        del db, users, cycle
        gc.collect()


def live_filters():
    """isinstance would evaluate other libraries' lazy objects."""
    return [each for each in gc.get_objects() if issubclass(type(each), Filter)]


def test_index_filter_is_hidden_from_the_garbage_collector():
    """The collector treats objects that the engine hides from it as alive, and does not
    clear them."""
    others = {id(o): o for o in live_filters()}  # left by earlier tests and not collected yet
    with velocity.open() as db:
        users = db.create_collection("users")
        users.create_index(["name"], where={"age": {"$gt": 1}})
        [filter] = [o for o in live_filters() if id(o) not in others]
        [entry] = [o for o in gc.get_referrers(filter) if isinstance(o, tuple)]
        [filters] = [o for o in gc.get_referrers(entry) if isinstance(o, dict) and "entry" not in o]
        assert not [o for o in gc.get_referrers(filters) if isinstance(o, Engine)]


def test_index_filters_are_freed_with_their_collection():
    others = {id(o): o for o in live_filters()}
    with velocity.open() as db:
        for _ in range(20):
            db.create_collection("users").create_index(["name"], where={"age": {"$gt": 1}})
            db.drop_collection("users")
        gc.collect()
        assert not [o for o in live_filters() if id(o) not in others]
