"""`UnavailableError.outcome` is truthful, at whichever of its commands a call is cut off.

The embedded engine gives the result and the documents of a call that is applied exactly once.
"""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.mongodb_relay import Fault, Relay, named, nth
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation, NotFoundError, UnavailableError
from velocity.py.api.writes import bulk
from velocity.py.mongodb.definitions import catalog, ddl, sealing

INC = {"$inc": {"n": 10}}
INITIAL = {"a": {"n": 1}, "b": {"n": 2}, "c": {"n": 3}}
SHORT = 0.25  # seconds; it is doubled whenever a busy machine needs more


def transaction(db, c):
    with db.transaction() as tx:
        tx.put(c.name, "b", {"n": tx.get(c.name, "a")["n"] + tx.count(c.name, {"n": 3}) + 10})


WRITES = {
    "put": lambda db, c: c.put("a", {"n": 5}),
    "insert": lambda db, c: c.insert("new", {"n": 5}),
    "inc": lambda db, c: c.update("a", INC),
    "pipeline": lambda db, c: c.update("a", [{"$set": {"n": {"$multiply": ["$n", 7]}}}]),
    "delete": lambda db, c: c.delete("a"),
    "swap": lambda db, c: c.compare_and_swap("a", {"n": 1}, {"n": 5}).success,
    "setdefault": lambda db, c: c.setdefault("new", {"n": 5}).to_dict(),
    "claim": lambda db, c: c.find_one_and_update({"n": {"$lt": 9}}, INC, sort="n").id,
    "upsert": lambda db, c: c.find_one_and_update({"_id": "new"}, INC, upsert=True).to_dict(),
    "old": lambda db, c: c.find_one_and_update({"_id": "a"}, INC, return_new=False).to_dict(),
    "update_where": lambda db, c: c.update_where({}, INC),
    "take": lambda db, c: c.find_one_and_delete({}, sort="n").id,
    "batch": lambda db, c: db.batch([BatchOperation("update", c.name, id, INC) for id in "abc"]),
    "transaction": transaction,
    "clear": lambda db, c: c.clear(),
}
DEFINITIONS = {
    "create": lambda db, c: db.create_collection(f"{c.name}2").name,
    "drop": lambda db, c: db.drop_collection(c.name),
    "create_index": lambda db, c: c.create_index("n", unique=True),
    "evolve": lambda db, c: c.evolve({"fields": {"m": {"type": "int", "default": 0}}}),
}
NOT_ATOMIC = "clear", "evolve"
FAULTS = {
    "lost request": ("never", ""),
    "lost reply": ("now", ""),
    "lost reply, then no connection": ("now", "reset"),
    "request that arrives after a hang": ("late", "hang"),
}


class Subject:
    """One call, on a collection of its own."""

    def __init__(self, db, name):
        self.db, self.name, self.call = db, name, (WRITES | DEFINITIONS)[name]

    def reset(self):
        if self.name in DEFINITIONS:
            for name in {self.name, f"{self.name}2"} & set(self.db.list_collections()):
                self.db.drop_collection(name)
        collection = self.db.create_collection(self.name, if_not_exists=True)
        collection.delete_many([*INITIAL, "new"])
        collection.put_many(INITIAL.items())
        return self.state()

    def state(self):
        found = {}
        for name in (self.name, f"{self.name}2"):
            with suppress(NotFoundError):
                collection = self.db.collection(name)
                documents = {each.id: (each.version, each.to_dict()) for each in collection.scan()}
                found[name] = documents, collection.schema, len(collection.indexes)
        return found

    def expected(self):
        """Return the state before the call, its result, and the state after it."""
        with velocity.open() as db:
            local = Subject(db, self.name)
            return local.reset(), self.call(db, db[self.name]), local.state()

    def attempt(self, relay, fault, timeout):
        """Return the call's result or its error. All that it sent has arrived or is lost."""
        try:
            with velocity.connect(relay.url, timeout=timeout) as db:
                collection = db[self.name]
                relay.fault = fault
                return self.call(db, collection)
        except UnavailableError as error:
            return error
        finally:
            relay.heal()


def cut_at_each_command(subject, relay, delivery, outage):
    """Return the outcomes that the call reported."""
    before, result, after = subject.expected()
    outcomes, timeout, is_clean = set(), SHORT if outage else TIMEOUT, False

    def cut(matching, position):
        """Return whether the call has reached that command."""
        nonlocal timeout, is_clean
        while True:
            if not is_clean or subject.name in DEFINITIONS:
                assert subject.reset() == before
            fault = Fault(matching(position), delivery, outage)
            got, state = subject.attempt(relay, fault, timeout), subject.state()
            where = f"{subject.name}, cut at {position}, {fault.command!r:.200}: {got!r}"
            is_clean = isinstance(got, UnavailableError) and got.outcome == "not-applied"
            if not isinstance(got, UnavailableError):
                assert (got, state) == (result, after), where
                break
            outcomes.add(got.outcome)
            if is_clean:
                assert state == before, where
            elif state not in (before, after) and subject.name not in NOT_ATOMIC:
                eventually(lambda: subject.state() == after)  # the shards are still committing
            # A cut abort means that the call had timed out before it reached this position.
            if fault.command and not {"abortTransaction", "killSessions"} & fault.command.keys():
                break
            assert timeout < TIMEOUT, where
            timeout *= 2
        return bool(fault.command)

    assert next(position for position in count() if not cut(nth, position)) > 0
    cut(named, relay.last_name)  # a retry shifts the positions, so they can miss the last command
    return outcomes


def outcomes_of(names, db, url, fault):
    def work(name):
        with Relay(url) as relay:
            return cut_at_each_command(Subject(db, name), relay, *FAULTS[fault])

    with ThreadPoolExecutor(len(names)) as pool:  # each waits out dozens of timeouts
        return dict(zip(names, pool.map(work, names, timeout=5 * DEADLINE)))


@pytest.fixture(autouse=True)
def _repeatable_commands(monkeypatch):
    """A periodic read of the catalog would shift the positions of the commands."""
    monkeypatch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
    monkeypatch.setattr(catalog, "NAME_LEASE", 0.0)


@pytest.fixture(scope="module", params=[pytest.param("sharded", marks=pytest.mark.slow), "set"])
def deployment(request):
    address = request.getfixturevalue("replica_set") if request.param == "set" else None
    with new_database(address) as url, velocity.connect(url, timeout=TIMEOUT) as db:
        yield db, url


@pytest.mark.parametrize(
    "fault", [pytest.param("lost request", marks=pytest.mark.slow), *list(FAULTS)[1:]]
)
def test_writes(deployment, fault, monkeypatch):
    monkeypatch.setattr(bulk, "DELETE_CHUNK", 2)
    outcomes = outcomes_of(list(WRITES), *deployment, fault)
    if not FAULTS[fault][1]:
        assert not any(outcomes.values()), "the driver's retry hides a single loss"
    else:
        assert [name for name, each in outcomes.items() if "unknown" not in each] == []
        assert all("not-applied" in outcomes[name] for name in ("batch", "transaction", "take"))


@pytest.mark.slow
def test_changes_of_definitions(replica_set, monkeypatch):
    monkeypatch.setattr(ddl, "TIMEOUT_MIN", SHORT)
    monkeypatch.setattr(sealing, "OUTDATED", 0.0)
    with new_database(replica_set) as url, velocity.connect(url, timeout=TIMEOUT) as db:
        outcomes = outcomes_of(list(DEFINITIONS), db, url, "lost reply, then no connection")
    assert all(each == {"unknown", "not-applied"} for each in outcomes.values()), outcomes
