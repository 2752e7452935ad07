"""Filtered change streams: what they transfer, and that their positions are those of all others."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest

import velocity
import velocity.aio
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import exchanged, received
from support.random_queries import RandomQueries
from support.seeds import SEED
from support.waiting import DEADLINE, eventually, run_async
from support.watching import drain
from velocity.py.mongodb.streams import changes
from velocity.py.mongodb.streams.sequences import RANKS


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture
def users(db):
    return db["users"] if "users" in db else db.create_collection("users")


def write_others(users):
    users.put_many((f"other{n}", {"topic": "theirs", "n": n}) for n in range(200))
    users.update("other0", {"n": 1})


def events_in(documents):
    return [each for each in documents if isinstance(each.get("_id"), dict)]


@pytest.mark.parametrize(
    "filter",
    [
        {"_id": "mine"},
        {"_id": {"$regex": "^mi"}},
        {"_id": {"$gte": "m"}, "topic": "ours"},
        {"topic": {"$ne": "theirs"}},
        {"$or": [{"_id": "absent"}, {"n": {"$lt": 0}}]},
        {"$expr": {"$lt": [{"$add": ["$n", 1]}, 1]}},
    ],
    ids=str,
)
def test_a_client_receives_only_its_own_changes(users, filter):
    with received() as documents, users.watch(filter) as watch:
        write_others(users)
        users.put("mine", {"topic": "ours", "n": -1})
        assert [event.id for event in drain(watch)] == ["mine"]
    assert len(events_in(documents)) == 2  # the event, and its ranking


def test_one_ranking_serves_all_events_of_a_reply(users):
    with users.watch({"topic": "theirs"}) as watch, exchanged() as seen:
        write_others(users)
        assert len(drain(watch)) == 201
    assert seen.names.count("aggregate") < 20


@pytest.mark.slow
def test_a_waiting_claim_receives_no_changes_of_other_topics(db, other):
    ours, theirs = db.queue("jobs"), other.queue("jobs")
    with ThreadPoolExecutor(1) as pool, received() as documents:
        claim = pool.submit(ours.claim, "ours", wait=DEADLINE)
        eventually(lambda: claim.done() or db._backend.watches._feeds.running)
        for n in range(100):
            theirs.put(n, topic="theirs")
            theirs.claim("theirs").done()
        id = theirs.put(0, topic="ours")
        with claim.result(DEADLINE) as job:
            assert job.id == id
    events = events_in(documents)
    assert {each["fullDocument"]["topic"] for each in events if "fullDocument" in each} == {"ours"}
    # The wait narrows its watch after the first few removals.
    assert sum(each.get("operationType") == "delete" for each in events) < 60


def test_a_narrowed_watch_skips_removals_and_can_be_widened(users):
    with users.watch() as watch:
        watch._narrow([{"topic": "ours"}])
        write_others(users)
        users.delete("other1")
        users.put("mine", {"topic": "ours"})
        assert [event.id for event in drain(watch)] == ["mine"]
        for id in ("other2", "other3"):
            watch._narrow(ids=[id])
            users.delete(id)
            assert [(event.kind, event.id) for event in drain(watch)] == [("delete", id)]


def test_positions_equal_those_of_an_unfiltered_stream(db, other, users, monkeypatch):
    monkeypatch.setattr(changes, "BATCH", 7)  # replies end within a tick
    start, everything = db.stats().sequence, []
    with other["users"].watch(since=start) as whole, velocity.open() as source:
        loaded = source.create_collection("users")
        loaded.put_many((f"u{n}", {"n": n}) for n in range(16))

        def has_ranks():
            db._backend.load(users, list(loaded.scan()))
            write_others(users)
            everything.extend(drain(whole))
            return any(event.sequence % RANKS for event in everything)

        eventually(has_ranks)
    for at in (0, 5, len(everything) - 100):
        since = everything[at - 1] if at else start
        with users.watch({"n": {"$mod": [3, at % 3]}}, since) as watch:
            assert drain(watch) == [e for e in everything[at:] if e.document["n"] % 3 == at % 3]


def test_an_idle_watch_advances(db, users):
    with users.watch({"_id": "absent"}) as watch:
        write_others(users)
        sequence = db.stats().sequence
        eventually(lambda: watch._poll() >= sequence)


@pytest.mark.slow
def test_a_filtered_watch_reports_large_documents_and_a_drop(db):
    large = db.create_collection("large")
    with large.watch({"n": 1}) as watch:
        large.put("a", {"text": "a" * (9 << 20)})
        large.update("a", {"n": 1})
        large.delete("a")
        assert [event.kind for event in drain(watch)] == ["update", "delete"]
        db.drop_collection("large")
        with pytest.raises(velocity.NotFoundError):
            watch.next(DEADLINE)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::velocity.UsageWarning")
def test_random_filters_select_the_events_of_the_embedded_engine(db):
    make, watches = RandomQueries(SEED), []
    with velocity.open() as embedded, ExitStack() as stack:
        ours, theirs = (each.create_collection("random") for each in (embedded, db))
        start = db.stats().sequence
        for filter in make.some(make.filter, 50, 50):
            with suppress(velocity.QueryError):
                watches.append((filter, stack.enter_context(ours.watch(filter))))
        for _ in range(25):
            id, fields, changed = make.choice(["a", "ab", "é"]), make.document(), make.value()
            for collection in (ours, theirs):
                collection.delete(id)
                collection.put(id, {name: fields[name] for name in fields.keys() - {"_id", "$x"}})
                collection.update(id, {"$set": {"b": changed}})
        for filter, expected in watches:
            with theirs.watch(filter, start) as watch:
                found = [[(e.kind, e.id, e.version) for e in drain(w)] for w in (watch, expected)]
            assert found[0] == found[1], filter


@pytest.mark.slow
def test_hundreds_of_waiting_tasks_share_threads(url, users):
    ids = [f"waited{n}" for n in range(200)]

    async def main():
        async with velocity.aio.connect(url, timeout=TIMEOUT) as db:
            watches = [db.watch("users", {"_id": id}) for id in ids]
            waits = [asyncio.create_task(watch.next(DEADLINE)) for watch in watches]
            await db["users"].put_many([(id, {}) for id in ids])
            assert [event.id for event in await asyncio.gather(*waits)] == ids
            assert threading.active_count() < threads + 50

    threads = threading.active_count()
    run_async(main())
