"""`queue.jobs` behaves like a collection that has only the jobs."""

import json
import time

import pytest

import velocity
from support.queues import HOUR, LARGE
from support.waiting import DEADLINE, run_async

pytestmark = pytest.mark.needs("queue_rules")

SETTINGS = "_velocity/settings"
IDS = ["A", "delayed", "keyed", "large", "small"]  # on both sides of the reserved ids


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def queue(db):
    queue = db.queue("jobs")
    queue.configure(lease=HOUR)
    queue.pause("mail")
    queue.schedule("daily", "hello", every=24 * HOUR)
    queue.put(LARGE, id="large")
    assert queue.claim(renew=False).extend(HOUR / 4)
    queue.put("hello", id="small")
    assert queue.claim(renew=False)
    queue.put("next", id="small", replace=True)
    queue.put(1, id="A", topic="mail")
    queue.put(2, id="delayed", delay=1.5 * HOUR)
    queue.put(3, id="keyed", key="k")
    return queue


@pytest.fixture
def model(db, queue):
    """An ordinary collection with the expected documents."""
    with velocity.open() as other:
        model = other.create_collection("jobs")
        model.put_many({id: db["jobs"][id].to_dict() for id in IDS})
        yield model


def rows(documents):
    return [each and each.to_dict("_id") for each in documents]


def filters():
    soon = time.time_ns() + HOUR // 2 * 10**9
    return [
        {},
        {"state": "held"},
        {"state": "paused"},
        {"state": {"$nin": ["done", "dead"]}},
        {"topic": "mail"},
        {"key": None},
        {"_id": {"$in": [SETTINGS, "large"]}},
        {"$nor": [{"state": "ready"}]},
        {"state": "held", "due": {"$lt": soon}},
        {"due": {"$gt": soon}},
        {"$expr": {"$lt": ["$due", soon]}},
    ]


def rules(queue):
    return queue.settings(), queue.paused_topics(), queue.schedules()


def test_reads_by_id_and_scans(queue, model, tmp_path):
    def read(jobs):
        jobs.export_file(path := tmp_path / "jobs.jsonl", id_field="id")
        return [
            (len(jobs), list(jobs), SETTINGS in jobs, jobs.get(SETTINGS, 0)),
            rows([jobs["large"], *jobs.get_many([SETTINGS, "large"])]),
            rows(jobs.values()),
            rows(jobs.scan(limit=2)),
            rows(jobs.scan(reverse=True, limit=5)),
            rows(jobs.scan("_")),
            [*map(json.loads, path.read_text().splitlines())],
            jobs.aggregate([{"$count": "n"}]),
            jobs.aggregate([{"$documents": [{"a": 1}]}]),
        ]

    assert read(queue.jobs) == read(model)
    with pytest.raises(KeyError):
        queue.jobs[SETTINGS]


def test_the_listing_has_the_end_of_a_large_jobs_lease(queue):
    ends = {job.id: job.due.timestamp() - time.time() for job in queue.list("held")}
    assert ends == pytest.approx({"large": HOUR / 4, "small": HOUR}, abs=DEADLINE)


def test_queries(queue, model):
    def read(jobs, filter):
        page = jobs.find(filter, sort=["-due", "_id"], limit=2, offset=1)
        match, by_id = {"$match": filter}, {"$sort": {"_id": 1}}
        return [
            (rows(page), page.has_more, page.total, jobs.count(filter, timeout=DEADLINE)),
            rows(jobs.find(filter, sort="_id")),
            rows(jobs.find(filter=filter, sort="_id", fields=["due"])),
            rows(jobs.find(filter, sort="_id", fields={"body": 0, "state": 0})),
            rows(jobs.find(filter, sort="_id", fields=["-body", "-token"])),
            rows([jobs.find_one(filter, sort="_id"), jobs.find_one(filter, sort=["due", "_id"])]),
            rows(jobs.cursor(filter, sort="_id")),
            rows(jobs.cursor(filter, sort=["due", "_id"], fields=["topic"])),
            (jobs.distinct("state", filter), jobs.distinct("due", filter)),
            jobs.aggregate([match, {"$group": {"_id": "$state", "n": {"$min": "$due"}}}, by_id]),
            list(jobs.aggregate_cursor([by_id, match])),
        ]

    for filter in filters():
        assert read(queue.jobs, filter) == read(model, filter), filter


@pytest.mark.slow
def test_columns(queue, model):
    pytest.importorskip("pandas")
    pytest.importorskip("pyarrow")

    def read(jobs):
        table = jobs.to_arrow(["due", "topic"]).sort_by("_id")
        frame = jobs.to_pandas(filter={"state": {"$nin": ["ready", "delayed"]}})
        columns = [jobs.column("due"), jobs.column("priority"), frame["due"]]
        return table.to_pylist(), [*map(sorted, columns)]

    assert read(queue.jobs) == read(model)


@pytest.mark.needs("search")
def test_a_search_finds_no_rule(queue):
    pytest.importorskip("tantivy")
    queue.jobs.evolve({"fields": {"topic": {"type": "string", "fulltext": True}}})
    assert [hit.id for hit in queue.jobs.search("mail", limit=1)] == ["A"]


@pytest.mark.needs("watch")
@pytest.mark.parametrize("filter", [None, {"_id": "A"}, {"_id": {"$nin": ["B"]}}], ids=str)
def test_a_change_stream_reports_no_rule(queue, filter):
    with queue.jobs.watch(filter) as changes:
        queue.schedule("other", None, every=HOUR)
        assert queue.unschedule("daily") and queue.cancel("A")
        assert changes.next(DEADLINE).id == "A"


def test_writes_leave_the_rules(queue):
    jobs, before = queue.jobs, rules(queue)
    assert not jobs.delete(SETTINGS) and not jobs.delete_many([SETTINGS])
    assert jobs.pop(SETTINGS, None) is None
    with pytest.raises(velocity.QueryError, match="must not begin"):
        jobs.put(SETTINGS, {})
    assert jobs.update_where({}, {"seen": 1}) == len(IDS)
    assert jobs.update_where({}, {"seen": 2}, batch_size=2) == len(IDS)
    assert jobs.find_one_and_update({"seen": None}, {"seen": 3}) is None
    assert jobs.find_one_and_delete({"seen": None}) is None
    assert jobs.delete_where({"topic": "mail"}) == 1
    assert jobs.popitem()[0] in IDS and jobs
    jobs.delete_where({})
    with pytest.raises(KeyError):
        jobs.popitem()
    assert not jobs and rules(queue) == before
    jobs.clear()
    assert queue.paused_topics() == queue.schedules() == []


@pytest.mark.needs("explain")
def test_queries_keep_their_indexes(db, queue):
    queue.put_many({"user": n} for n in range(200))
    queue.jobs.create_index("body.user")
    queue.jobs.create_index("topic")
    for filter in {"state": "held"}, {"body.user": 1}, {"topic": "mail"}:
        assert queue.jobs.explain(filter)["index"] == db["jobs"].explain(filter)["index"]


def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs", lease=HOUR)
            await queue.pause("mail")
            await queue.put(LARGE, id="z")
            job, jobs = await queue.claim(), queue.jobs
            await queue.put(1, id="A")
            assert await jobs.count() == 2 and await jobs.get(SETTINGS) is None
            assert [id async for id in jobs] == await jobs.keys() == ["A", "z"]
            found = rows(await jobs.find(sort="_id"))
            assert rows([each async for each in jobs.scan()]) == found
            assert rows([each async for each in jobs.cursor(sort="_id")]) == found
            assert (await jobs.get("z"))["due"] == found[1]["due"]
            assert await job.done()
            await jobs.delete_where({})
            assert await queue.paused("mail")

    run_async(main())


def test_iterators_are_read_like_lists(queue, model):
    def results(jobs, of):
        def held():
            return {"$and": of([{"state": "held"}]), "state": {"$in": of(["held", "lease"])}}

        page = jobs.find(held(), sort=of([of(["due", 1])]), limit=1, fields=of(["due"]))
        return [
            rows(page),
            page.total,
            jobs.count({"due": {"$in": of([model["large"]["due"]])}}),
            jobs.aggregate(of([{"$count": "n"}])),
            jobs.aggregate([{"$match": held()}, {"$count": "n"}]),
        ]

    assert results(queue.jobs, iter) == results(model, list)


@pytest.mark.parametrize("method", ["aggregate", "aggregate_cursor"])
def test_an_invalid_stage_is_reported_with_its_own_number(queue, model, method):
    for pipeline in (
        [{"$match": {"state": {"$bad": 1}}}],
        [{"$match": {"due": {"$bad": 1}}}],
        [{"$limit": 0}],
        [{"$limit": 1}, {"$bad": 1}],
        [{"$match": {}}, {"$unionWith": "jobs"}, {"$set": {"a": {"$bad": 1}}}],
    ):
        with pytest.raises(velocity.QueryError) as expected:
            model.aggregate(pipeline)
        with pytest.raises(velocity.QueryError) as raised:
            list(getattr(queue.jobs, method)(pipeline))
        assert str(raised.value) == str(expected.value)


@pytest.mark.needs("explain")
def test_a_page_without_a_filter_can_be_explained(queue):
    assert queue.jobs.explain(offset=1, limit=2)["returned"] == 2
