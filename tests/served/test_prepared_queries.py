"""Finds, counts and claims that the server's core executes, and those that it leaves to Python."""

import asyncio
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.access import GRANTS, ROLES
from support.native_order import DAY, PRICE, create_orders
from support.prepared_queries import QUEUE, fill_queue, serving
from support.waiting import DEADLINE, eventually, run_async
from velocity import (
    ConsistencyError,
    NotFoundError,
    PermissionDeniedError,
    QueryError,
    QueryTimeoutError,
    SchemaError,
    UniqueError,
    aio,
)

pytestmark = pytest.mark.unsampled

READER, WRITER, _ = ROLES
RUNNING = {"state": "running"}


@pytest.fixture(params=["mailbox", "socket"])
def address(request, tmp_path):
    return f"unix:{tmp_path}/s" if request.param == "mailbox" else "127.0.0.1:0"


@pytest.fixture
def served(address):
    with velocity.open() as db, serving(db, address) as served:
        fill_queue(db, 50)
        yield served


def ids(documents):
    return [each.id for each in documents]


def test_the_second_call_of_a_shape_runs_in_the_core(served, address):
    jobs = served.client["jobs"]
    assert served.in_python(jobs.find_one, {**QUEUE, "priority": 3}).id == "3"
    assert served.in_core(jobs.find_one, {**QUEUE, "priority": 4}) == served.db["jobs"]["4"]
    assert served.in_core(jobs.find_one, filter={**QUEUE, "priority": "4"}) is None
    [connection] = served.client._backend.pool._idle
    if address.startswith("unix:") and sys.platform == "linux":
        assert connection.mailbox.count >= 3


@pytest.mark.parametrize(
    "sort", ["n", ["-n"], ("n",), [("n", -1)], {"n": 1}, ["n", "_id"], {"n": 1, "_id": -1}]
)
def test_ties_are_in_id_order_in_every_form_of_a_sort(served, sort):
    tied, expected = served.client.create_collection("tied"), [f"{n:02}" for n in range(40)]
    tied.put_many((id, {"n": 1}) for id in expected)
    tied.create_index("n")
    if sort == {"n": 1, "_id": -1}:
        expected.reverse()
    for run in served.in_python, served.in_core:
        assert ids(run(tied.find, {"n": {"$gt": 0}}, sort=sort, limit=3)) == expected[:3]
        assert run(tied.find_one, {"n": {"$gt": 0}}, sort=sort).id == expected[0]


def test_native_operands_run_in_the_core(served):
    orders = create_orders(served.client)
    orders.create_index("day")
    filter, update = {"day": {"$in": [DAY]}, "at": {"$gt": DAY}}, {"$inc": {"price": PRICE}}
    served.in_python(orders.find_one_and_update, filter, update)
    assert str(served.in_core(orders.find_one_and_update, filter, update)["price"]) == "59.70"
    later = {**filter, "at": {"$gt": DAY.replace(day=2)}}
    assert served.in_core(orders.find_one_and_update, later, update) is None


def test_claims_return_the_new_the_old_or_no_document(served):
    jobs = served.client["jobs"]
    served.in_python(jobs.find_one_and_update, QUEUE, RUNNING, sort="priority")
    new = served.in_core(jobs.find_one_and_update, QUEUE, {"$set": RUNNING}, sort="priority")
    old = served.in_core(
        jobs.find_one_and_update, QUEUE, RUNNING, sort="priority", return_new=False
    )
    assert (new.id, new.version, new["state"]) == ("1", 2, "running")
    assert (old.id, old.version, old["state"]) == ("2", 1, "waiting")
    assert (
        served.in_core(jobs.find_one_and_update, {"state": "no"}, RUNNING, sort="priority") is None
    )
    inserted = served.in_python(
        jobs.find_one_and_update, {"state": "no"}, {"by": 1}, sort="priority", upsert=True
    )
    assert inserted.fields == {"state": "no", "by": 1}
    served.in_python(jobs.find_one_and_delete, QUEUE, sort="priority")
    assert served.in_core(jobs.find_one_and_delete, QUEUE, sort="priority").id == "4"
    assert "4" not in served.db["jobs"]


def test_pages_continue_the_order_of_the_first(served):
    served.db["jobs"].create_index("tries")
    served.db["jobs"].put_many((f"x{n}", {"tries": 1}) for n in range(500))
    jobs = served.client["jobs"]
    pages = [served.in_python(jobs.find, {"tries": 0}, sort="tries", limit=20)]
    pages += [
        served.in_core(jobs.find, {"tries": 0}, sort="tries", limit=20, offset=offset)
        for offset in (20, 40)
    ]
    assert [id for page in pages for id in ids(page)] == sorted(ids(jobs.find({"tries": 0})))
    assert [(page.has_more, page.total) for page in pages] == [(True, 50), (True, 50), (False, 50)]
    assert jobs.find({"tries": 0}, sort="tries", limit=20, offset=60).total == 50


@pytest.mark.parametrize(
    ("update", "error"),
    [
        ({"priority": 49}, UniqueError),
        ({"by": "x" * 2000}, SchemaError),
        ({"$inc": {"state": 1}}, QueryError),
        ({"$inc": {"tries": "1"}}, QueryError),
        ({"$set": {"tries": 1}, "$inc": {"tries": 1}}, QueryError),
        ({"$unknown": {"tries": 1}}, QueryError),
        ({"tries": 2**70}, SchemaError),
    ],
    ids=lambda each: repr(each)[:40],
)
def test_a_claim_that_fails_has_the_error_of_an_embedded_one(served, update, error):
    local, jobs = served.db["jobs"], served.client["jobs"]
    local.create_index(["priority", "by"], unique=True)
    jobs.find_one_and_update(QUEUE, RUNNING, sort="priority")
    served.in_core(jobs.find_one_and_update, QUEUE, RUNNING, sort="priority")
    with pytest.raises(error) as expected:
        local.find_one_and_update(QUEUE, update, sort="priority")
    with pytest.raises(error) as raised:
        jobs.find_one_and_update(QUEUE, update, sort="priority")
    assert str(raised.value) == str(expected.value)
    assert local["2"].version == 1


def test_invalid_arguments_are_reported_for_a_prepared_shape(served):
    jobs = served.client["jobs"]
    jobs.find(QUEUE, sort="priority", limit=1)
    jobs.find_one_and_update(QUEUE, RUNNING, sort="priority")
    for arguments in ({"limit": -1}, {"limit": True}, {"limit": 1, "offset": -1}):
        with pytest.raises(QueryError):
            jobs.find(QUEUE, sort="priority", **arguments)
    with pytest.raises(QueryError):  # also if nothing matches
        jobs.find_one_and_update({"state": "no"}, {"$inc": {"tries": "1"}}, sort="priority")
    with pytest.raises(ConsistencyError):
        jobs.find(QUEUE, sort="priority", limit=1, consistency="strong")
    served.in_python(jobs.find, QUEUE, sort="priority", limit=1, consistency="local")
    served.in_core(jobs.find, QUEUE, sort="priority", limit=1, consistency="local")


def test_a_changed_index_is_planned_again(served):
    local, jobs = served.db["jobs"], served.client["jobs"]
    query = {**QUEUE, "priority": {"$gte": 48}}
    jobs.count(query)
    assert served.in_core(jobs.count, query) == 2
    local.put("list", {**QUEUE, "priority": [60, 61]})
    assert served.in_python(jobs.count, query) == jobs.count(query) == 3
    local.drop_index(local.indexes[0].name)
    assert served.in_python(jobs.count, query) == served.in_python(jobs.count, query) == 3


def test_a_statement_does_not_outlive_its_collection(served):
    jobs = served.client["jobs"]
    jobs.count(QUEUE)
    served.db.drop_collection("jobs")
    fill_queue(served.db, 30)
    with pytest.raises(NotFoundError, match="was dropped"):
        jobs.count(QUEUE)
    assert served.client._backend.collection("jobs").count(QUEUE) == 30


def test_expired_documents_are_not_counted(served):
    local, jobs = served.db["jobs"], served.client["jobs"]
    jobs.count(QUEUE)
    local.update("7", {"by": 1}, ttl=0.001)
    eventually(lambda: local.get("7") is None)
    assert served.in_core(jobs.count, QUEUE) == 49


def test_long_queries_leave_the_event_loop_and_then_the_core(served):
    local, jobs = served.db["jobs"], served.client["jobs"]
    local.put_many((f"n{n}", {"state": "new", "priority": n}) for n in range(20_000))
    local.put_many(
        (f"o{n}", {"state": "large", "priority": n, "by": bytes(10**6)}) for n in range(5)
    )

    def first(state, count):
        return {"state": state, "priority": {"$lt": count}}

    jobs.find(first("new", 3000))
    assert len(served.in_core(jobs.find, first("new", 3000))) == 3000
    assert len(served.in_core(jobs.find, first("large", 2))) == 2
    assert len(served.in_python(jobs.find, first("large", 5))) == 5
    assert len(served.in_python(jobs.find, first("new", 20_000))) == 20_000


def test_documents_and_indexes_on_disk_are_read(address, tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        fill_queue(db, 5000)
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        with serving(db, address) as served:
            jobs = served.client["jobs"]
            for n in range(0, 5000, 500):
                query = {**QUEUE, "priority": {"$gte": n}}
                run = served.in_core if n else served.in_python
                assert run(jobs.find_one_and_update, query, RUNNING, sort="priority").id == str(n)
                assert ids(run(jobs.find, query, sort="priority", limit=2)) == [
                    str(n + 1),
                    str(n + 2),
                ]


@pytest.mark.slow
def test_the_number_of_statements_is_bounded(tmp_path):
    with velocity.open() as db, serving(db, f"unix:{tmp_path}/s") as served:
        fill_queue(db, 50)
        jobs, first = served.client["jobs"], {**QUEUE, "priority": 1}
        jobs.find_one(first)
        for n in range(1500):
            jobs.find_one(first, fields=[f"f{n}"])
            if n % 4 == 0:  # a statement in use is never the oldest of its set
                served.in_core(jobs.find_one, first)
        again = [served.run(jobs.find_one, first, fields=[f"f{n}"])[1] for n in range(1500)[::-1]]
        assert 500 < sum(again) <= 1024


@pytest.mark.parametrize("sync", [False, True])
def test_calls_are_counted_and_slow_ones_logged(address, tmp_path, sync):
    def calls(jobs):
        jobs.find(QUEUE, sort="priority", limit=2)
        jobs.find_one(QUEUE)
        jobs.count(QUEUE)
        jobs.find_one_and_update(QUEUE, RUNNING, sort="priority")
        jobs.find_one_and_delete(QUEUE, sort="priority")

    def observed(jobs):
        before = db.calls()
        calls(jobs)
        counts = {name: each["count"] - before[name]["count"] for name, each in db.calls().items()}
        keys = "call", "collection", "query", "sort", "plan"
        return counts | {"sync": 0}, [[each[key] for key in keys] for each in db.slow_queries()[:5]]

    with velocity.open(tmp_path / "data", slow_query=0, sync_writes=sync) as db:
        with serving(db, address) as served:
            fill_queue(db, 50)
            calls(served.client["jobs"])
            assert observed(served.client["jobs"]) == observed(db["jobs"])
            assert served.server._queries.statements.executed == 5


def test_roles_apply_to_prepared_statements(address):
    with velocity.open(access=GRANTS) as db, serving(db, address, WRITER) as served:
        fill_queue(db, 50)
        for _ in range(2):
            served.client["jobs"].find_one_and_update(QUEUE, RUNNING, sort="priority")
            served.client["jobs"].find_one_and_delete(QUEUE, sort="priority")
            served.client["jobs"].count(QUEUE)
        assert served.server._queries.statements.executed == 3
        with velocity.connect(*served.server.addresses, token=READER) as reader:
            with pytest.raises(PermissionDeniedError):
                reader["jobs"].find_one_and_update(QUEUE, RUNNING, sort="priority")
            with pytest.raises(PermissionDeniedError):
                reader["jobs"].find_one_and_delete(QUEUE, sort="priority")
            assert served.in_core(reader["jobs"].count, QUEUE) == 46
        with velocity.connect(*served.server.addresses, token=f"{WRITER} jobs") as other:
            secrets = db.create_collection("secrets")
            secrets.create_index("state")
            secrets.put_many((str(n), {"state": n}) for n in range(50))
            served.client["secrets"].count(QUEUE)
            served.in_core(served.client["secrets"].count, QUEUE)
            with pytest.raises(PermissionDeniedError):
                type(other["jobs"])(other._backend, "secrets", secrets._number).count(QUEUE)


def test_timeouts_apply_to_prepared_statements(address):
    with velocity.open(query_timeout=1e-9) as db, serving(db, address) as served:
        fill_queue(db, 50)
        jobs = served.client["jobs"]
        jobs.find_one_and_update(QUEUE, RUNNING, sort="priority", timeout=3600)
        served.in_core(jobs.find_one_and_update, QUEUE, RUNNING, sort="priority", timeout=3600)
        with pytest.raises(QueryTimeoutError):
            jobs.find_one_and_update(QUEUE, RUNNING, sort="priority")
        assert db["jobs"].count(QUEUE) == 48


def test_threads_claim_each_job_once_while_indexes_change(address):
    def claim_all():
        jobs = served.client["jobs"]
        return ids(iter(lambda: jobs.find_one_and_update(QUEUE, RUNNING, sort="priority"), None))

    with velocity.open() as db, serving(db, address) as served, ThreadPoolExecutor() as threads:
        local = fill_queue(db, 600)
        served.client["jobs"].find_one_and_update({"state": "no"}, RUNNING, sort="priority")
        served.in_core(served.client["jobs"].find_one_and_update, QUEUE, {"by": 1}, sort="priority")
        workers = [threads.submit(claim_all) for _ in range(3)]
        for _ in range(10):
            local.drop_index(local.create_index("priority", where=QUEUE))
        claimed = [id for each in workers for id in each.result(DEADLINE)]
    assert sorted(claimed, key=int) == [str(n) for n in range(600)]


def test_the_core_executes_the_calls_of_an_asyncio_client(served):
    async def claim_five():
        async with aio.connect(*served.server.addresses, timeout=DEADLINE) as db:
            jobs = await db.collection("jobs")
            claims = (jobs.find_one_and_update(QUEUE, RUNNING, sort="priority") for _ in range(5))
            return await asyncio.gather(*claims)

    served.client["jobs"].find_one_and_update(QUEUE, RUNNING, sort="priority")
    assert sorted(ids(run_async(claim_five()))) == list("12345")
    assert served.server._queries.statements.executed == 5
