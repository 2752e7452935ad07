"""Writes by filter succeed when matching documents expire or are evicted during the call."""

import threading

import pytest

import velocity
from support.clocks import engines_ahead
from support.waiting import eventually, join
from velocity import BatchOperation

USERS, MARK = {"role": "user"}, {"$set": {"marked": True}}
LASTING = 3000
EXPIRING = 10_000  # one per millisecond at first, so that some expire during every attempt


def batch(db, kind, fields=None, **options):
    return db.batch([BatchOperation(kind, "sessions", fields=fields, filter=USERS, **options)])[0]


def merge(db):
    db["sessions"].aggregate(
        [{"$set": {"marked": True}}, {"$merge": {"into": "sessions", "whenNotMatched": "discard"}}]
    )


WRITES = {
    "update_where": lambda db: db["sessions"].update_where(USERS, MARK),
    "update_where with a pipeline": lambda db: db["sessions"].update_where(USERS, [MARK]),
    "delete_where": lambda db: db["sessions"].delete_where(USERS),
    "batch update": lambda db: batch(db, "update", MARK, upsert=True),
    "batch replace": lambda db: batch(db, "replace", {"marked": True}),
    "batch delete": lambda db: batch(db, "delete"),
    "transact": lambda db: db.transact(
        then=[BatchOperation("update", "sessions", fields=MARK, filter=USERS)]
    ).results[0],
    "$merge": merge,
}


@pytest.fixture
def expiring():
    with velocity.open() as db:
        sessions = db.create_collection("sessions")
        sessions.put_many((f"lasting{n}", USERS) for n in range(LASTING))
        for n in range(EXPIRING):
            sessions.put(f"s{n}", USERS, ttl=0.001 * (n + 1) * (1 + n / 1000))
        sessions.put("last", USERS, ttl=3600)
        yield db


@pytest.mark.parametrize("name", WRITES)
def test_a_write_of_all_matches_does_not_wait_for_expiry_to_end(expiring, name):
    sessions = expiring["sessions"]
    count = WRITES[name](expiring)
    assert sessions.count({"marked": None}) == 0
    if "delete" in name:
        assert count > LASTING + 1
    else:
        assert len(sessions) > LASTING + 1
        assert count is None or count >= len(sessions)
    if name == "batch replace":  # which ends expiry, so the count is exact
        assert count == len(sessions)


def test_a_limited_write_returns_zero_only_when_nothing_matches(expiring):
    sessions = expiring["sessions"]
    eventually(lambda: sessions.delete_where(USERS, limit=6000) == 0, every=0)
    assert len(sessions) == 0


def test_expiry_is_a_conflict_for_a_transaction_that_searched():
    """The transaction may have relied on a document that it found, such as a lease."""
    with velocity.open() as db:
        sessions = db.create_collection("sessions")
        transaction = db.transaction()
        sessions.put("brief", USERS, ttl=3600)
        transaction.put("sessions", "counted", {"count": transaction.count("sessions")})
        with engines_ahead(3601):
            eventually(lambda: sessions.change_count == 2)
            with pytest.raises(velocity.ConflictError):
                transaction.commit()


@pytest.mark.parametrize("name", ["update_where", "delete_where", "batch update", "$merge"])
def test_documents_that_are_evicted_during_the_call_are_skipped(name):
    with velocity.open(evict=True, max_memory=16 << 20) as db:
        sessions, filler = db.create_collection("sessions"), db.create_collection("filler")
        sessions.put_many((f"s{n}", USERS) for n in range(8000))
        done = threading.Event()

        def fill():
            number = 0
            while not done.is_set():
                filler.put(str(number := number + 1), {"data": "x" * 200})

        thread = threading.Thread(target=fill)
        thread.start()
        try:
            eventually(lambda: len(sessions) < 8000, every=0)
            WRITES[name](db)
        finally:
            done.set()
            join(thread)
        assert sessions.count({"marked": None}) == 0
