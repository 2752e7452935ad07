"""The mistakes of docs/getting-started/pitfalls.md have their effects, and the remedies work.

Power failures are covered by tests/crash.
"""

from dataclasses import dataclass

import pytest

import velocity
from support.blocks import outside
from support.threads import run_threads
from support.waiting import DEADLINE


@dataclass
class User:
    name: str
    plan: str = "free"


@pytest.fixture
def db():
    with velocity.open() as db:
        yield db


@pytest.fixture
def users(db):
    users = db.create_collection("users")
    address = {"city": "Paris", "street": "Main"}
    users.put("ada", {"name": "Ada", "n": 0, "tags": [], "address": address}, ttl=3600)
    return users


def test_the_default_does_not_sync(tmp_path):
    with velocity.open(tmp_path) as db:
        assert (db.config.sync_writes, db.config.flush_interval) == (False, 0.05)


def test_a_value_can_be_an_operator(users):
    assert users.delete_where({"name": {"$eq": {"$ne": None}}}) == 0
    assert users.delete_where({"name": {"$ne": None}}) == 1


def test_put_of_a_model_removes_other_fields_and_the_expiry(db, users):
    typed = db.collection("users", type=User)
    typed.put("ada", typed["ada"])
    assert "address" not in users["ada"] and users["ada"].expires is None


def test_put_of_a_dict_removes_other_fields(users):
    users.put("ada", users.find_one(fields=["name"]).fields)
    assert list(users["ada"]) == ["name"]


def test_update_merges_the_top_level(users):
    users.update("ada", {"$set": {"address.city": "Oslo"}})
    assert users["ada"]["address"] == {"city": "Oslo", "street": "Main"}
    users.update("ada", {"address": {"city": "Oslo"}})
    assert users["ada"]["address"] == {"city": "Oslo"}


def test_writing_back_overwrites_a_change(users):
    ada = users["ada"]
    users.update("ada", {"$inc": {"n": 1}})
    users.put(ada)
    assert users["ada"]["n"] == 0


def test_a_write_that_is_rolled_back_is_never_visible(db, users):
    def work(_):
        for _ in range(10):
            with db.transaction() as tx:
                tx.put("users", "inside", {})
                outside(users.put, "outside", {})
                assert "inside" not in users
                tx.rollback()

    run_threads(work, 4)
    assert users["outside"].version == 40


def test_reads_return_copies(users):
    users["ada"]["tags"].append("new")
    assert users["ada"]["tags"] == []


def test_a_job_returns_after_its_lease(db):
    queue = db.queue("mail")
    queue.put("hello")
    first = queue.claim(lease=0.01, renew=False)
    with queue.claim(wait=DEADLINE) as second:
        assert second.id == first.id


def test_a_conflict_repeats_the_function(db, users):
    seen = []

    def read(tx):
        seen.append(tx.get("users", "ada")["n"])
        if seen == [0]:
            outside(users.update, "ada", {"n": 1})

    db.run_transaction(read)
    assert seen == [0, 1]


def test_missing_fields_match(users):
    assert users.count({"state": None}) == users.count({"state": {"$ne": "paid"}}) == 1
    assert users.count({"state": {"$ne": "paid", "$exists": True}}) == 0


def test_a_scan_has_string_order_and_sees_later_writes(users):
    users.put_many({"9": {}, "10": {}})
    scan = users.scan()
    assert next(scan).id == "10"
    users.put("bob", {})
    assert [each.id for each in scan] == ["9", "ada", "bob"]
