"""Queues whose bodies are instances of a model."""

from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from uuid import UUID

import pytest

import velocity
from support.queues import HOUR, counted
from support.waiting import DEADLINE

pytestmark = pytest.mark.needs("atomic")

FIELDS = {"order": UUID(int=7), "day": date(2030, 1, 2), "total": Decimal("1.50")}
STORED = FIELDS | {"order": str(FIELDS["order"])}


@dataclass
class Invoice:
    order: UUID
    day: date
    total: Decimal


@pytest.fixture(params=["dataclasses", "pydantic", "msgspec"])
def model(request):
    library = pytest.importorskip(request.param)
    types = {name: type(value) for name, value in FIELDS.items()}
    if request.param == "pydantic":
        return library.create_model("Invoice", **types)
    return library.defstruct("Invoice", types.items()) if request.param == "msgspec" else Invoice


def test_every_call_converts_bodies(db, model):
    queue, body = db.queue("jobs", type=model, lease=HOUR, keep=HOUR), model(**FIELDS)
    ids = [queue.put(body=body), *queue.put_many(iter([body, STORED]))]
    with db.transaction() as tx:
        ids.append(tx.enqueue(queue, body))
    assert [job.body for job in db.queue("jobs").list()] == 4 * [STORED]
    assert [job.body for job in queue.list()] == [queue.get(id).body for id in ids] == 4 * [body]
    first, *others = queue.claim(), *queue.claim_many(5)
    assert [job.body for job in (first, queue.job(first.receipt), *others)] == 5 * [body]
    assert first.body is first.body and queue.done_many(others) == 3 * [True]
    with db.transaction() as tx:
        tx.done(first)
    assert queue.wait(first.id).body == body and queue.get("missing") is None


@pytest.mark.needs("queue_rules")
def test_schedules_and_replacements_convert_bodies(db):
    queue, body = db.queue("jobs", type=Invoice), Invoice(**FIELDS)
    queue.put(body, id="a", replace=True, key="k")
    assert queue.claim().body == body
    with pytest.raises(velocity.SchemaError):
        queue.schedule("bad", {}, every=1)
    queue.schedule("often", body, every=0.05)
    assert queue.claim(wait=DEADLINE).body == body


def test_an_invalid_body_is_not_put(db, model):
    queue = db.queue("jobs", type=model)
    for body in None, "text", [1], {}, {**STORED, "day": "soon"}:
        with pytest.raises(velocity.SchemaError, match="not a valid Invoice"):
            queue.put(body)
        with pytest.raises(velocity.SchemaError):
            queue.put_many([STORED, body])
        with pytest.raises(velocity.SchemaError), db.transaction() as tx:
            tx.enqueue(queue, body)
    for one in STORED, model(**FIELDS):
        with pytest.raises(velocity.QueryError, match="one job"):
            queue.put_many(one)
    assert not counted(queue)


def test_a_stored_body_that_does_not_fit_fails_only_its_own_job(db, model):
    untyped, queue = db.queue("jobs"), db.queue("jobs", type=model, max_attempts=2)
    id, _ = untyped.put_many(["text", STORED])
    for jobs in queue.list(), queue.claim_many(2):
        assert jobs[1].body == model(**FIELDS) and id in repr(jobs)
        with pytest.raises(velocity.SchemaError, match=id):
            _ = jobs[0].body
    assert jobs[0].release() and jobs[1].done()
    for _ in range(2):
        with pytest.raises(velocity.SchemaError), queue.claim() as job:
            _ = job.body
    dead = queue.wait(id)
    assert dead == queue.get(id) and dead.state == "dead" and "not a valid Invoice" in dead.error
    assert untyped.get(id).body == "text"


def test_a_body_has_no_id_field_and_need_not_be_an_object(db):
    pydantic = pytest.importorskip("pydantic")
    user = pydantic.create_model("User", id=(str, pydantic.Field(alias="_id")))
    for body in user(_id="ada"), pydantic.RootModel[list[int]]([1, 2]):
        queue = db.queue("jobs", type=type(body))
        queue.put(body)
        assert queue.claim().body == body


def test_an_unsupported_type_creates_no_queue(db):
    with pytest.raises(velocity.SchemaError, match="type must be"):
        db.queue("jobs", type=int)
    assert not db.list_queues()
