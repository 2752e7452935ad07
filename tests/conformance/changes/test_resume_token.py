"""A resume token passes the writes that its stream does not report, and no undelivered event."""

import random
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from support.waiting import DEADLINE, run_async
from support.watching import drain, places, take
from velocity import QueryError

pytestmark = pytest.mark.needs("watch")


@dataclass
class User:
    n: int


def resumed(collection, token, filter=None):
    with collection.watch(filter, since=token) as watch:
        assert watch.resume_token == token
        return drain(watch)


def test_token_passes_other_collections_and_filtered_changes(db, users):
    other = db.create_collection("other")
    with users.watch({"n": 1}) as watch:
        for written in (other, users):
            before = watch.resume_token
            written.put("a", {"n": 0})
            assert watch.next(0) is None
            assert len(resumed(written, before)) == 1
            assert resumed(written, watch.resume_token) == []
        users.put("b", {"n": 1})
        assert [event.id for event in resumed(users, watch.resume_token)] == ["b"]


@pytest.mark.slow
@pytest.mark.parametrize("filter", [None, {"n": 1}, {"_id": {"$gte": "1"}}])
def test_each_token_resumes_with_exactly_the_undelivered_events(db, users, filter):
    other, chance = db.create_collection("other"), random.Random(1)
    with users.watch(filter) as watch:
        events, saved = [], [(watch.resume_token, 0)]
        for size, reads in [(3, 1), (1, 9), (700, 1), (2, 300), (5, 999), (4, 0)]:
            users.put_many({str(id): {"n": chance.randrange(2)} for id in range(size)})
            other.put("a", {})
            while reads and (event := watch.next(0)):
                events.append(event)
                reads -= 1
            saved.append((watch.resume_token, len(events)))
        events += drain(watch)
        for token, delivered in saved:
            assert places(resumed(users, token, filter)) == places(events[delivered:])


def test_closing_does_not_skip_buffered_events(users):
    with users.watch() as complete:
        with users.watch() as watch:
            users.put_many({id: {} for id in "abc"})
            next(watch)
        assert watch.next(0) is None
        assert places(resumed(users, watch.resume_token)) == places(take(complete, 3)[1:])


@pytest.mark.slow
def test_token_of_a_shared_stream_skips_nothing(users):
    with users.watch() as complete, ThreadPoolExecutor(4) as pool:
        for _ in range(5):
            with users.watch() as watch:
                readers = [pool.submit(take, watch, 10) for _ in range(4)]
                for _ in range(8):
                    users.put_many({str(id): {} for id in range(7)})
                taken = [place for each in readers for place in places(each.result(DEADLINE))]
            rest = places(resumed(users, watch.resume_token))
            assert {*taken, *rest} == set(places(take(complete, 56)))


def test_typed_stream(db):
    users = db.create_collection("users", type=User)
    with users.watch() as watch:
        users.put("a", User(1))
        users.put("b", User(2))
        watch.next(DEADLINE)
        assert [event.document for event in resumed(users, watch.resume_token)] == [User(2)]


def test_typed_asyncio_stream(store):
    async def main():
        async with store.open_async() as db:
            users = await db.create_collection("users", type=User)
            async with users.watch() as watch:
                await users.put("a", User(1))
                await users.put("b", User(2))
                await watch.next(DEADLINE)
                async with users.watch(since=watch.resume_token) as second:
                    return await second.next(DEADLINE)

    assert run_async(main()).document == User(2)


def test_invalid_tokens_are_rejected(users):
    for token in ("", "1:", ":end", "-1:0", "1:end\n", "1:2:3", f"{2**63}:end", f"1:{2**32}"):
        with pytest.raises(QueryError, match="since must be a resume token"):
            users.watch(since=token)
