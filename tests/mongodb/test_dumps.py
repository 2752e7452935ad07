"""Stored documents satisfy their validators, so `mongorestore` restores all of them."""

import gzip
from pathlib import Path

import pytest

import velocity
from support.interleaving import CHANGING, after, dies_in
from support.mongodb import TIMEOUT, new_database, shared_address
from support.mongodb_dumps import (
    checking_validators,
    dump,
    invalid_ids,
    migrate,
    restored,
    stored_database,
)
from support.threads import repeating
from support.waiting import eventually
from velocity import Schema, SchemaError, UniqueError
from velocity.py.mongodb.client.commands import Commands
from velocity.py.mongodb.definitions import catalog, ddl, sealing
from velocity.py.mongodb.maintenance import unsealed

pytestmark = pytest.mark.slow

# The output of mongodump after release 0.3.0 ran `fill_shop`.
OLD_DUMP = gzip.decompress(Path(__file__).with_name("dump-0.3.0.gz").read_bytes())

CHANGES = {
    "create_index": lambda db: db["items"].create_index("n", unique=True),
    "drop_index": lambda db: db["items"].drop_index("m_1"),
    "evolve": lambda db: db["items"].evolve(Schema().add_field("m", "int", default=0)),
    "migrate_types": lambda db: db["items"].migrate_types({"n": "decimal"}),
    "migrate_types in place": lambda db: db["items"].migrate_types({}),
    "rename": lambda db: db.rename_collection("items", "things"),
}


@pytest.fixture(params=["replica set", "sharded"])
def address(request):
    is_sharded = request.param == "sharded"
    return shared_address() if is_sharded else request.getfixturevalue("replica_set")


@pytest.fixture
def url(address):
    with new_database(address) as url:
        yield url


def fill_shop(db):
    drafts = db.create_collection("drafts")
    drafts.put_many({f"o{n}": {"n": n} for n in range(20)})
    drafts.create_index("n", unique=True)
    db.rename_collection("drafts", "orders")
    db.create_collection("gone")
    db.drop_collection("gone")
    queue = db.queue("jobs")
    queue.put("first")
    queue.put("second", key="k")
    with db.lock("report"):
        pass


def check_shop(url):
    with (
        velocity.connect(url, timeout=TIMEOUT) as db,
        velocity.connect(url, timeout=TIMEOUT) as other,
        pytest.MonkeyPatch.context() as patch,
    ):
        assert [db.health().checks[each] for each in ("validators", "indexes")] == ["ok", "ok"]
        orders = db["orders"]
        assert sorted((each["n"], each.version) for each in orders.scan()) == [
            (n, 1) for n in range(20)
        ]
        with pytest.raises(UniqueError):
            orders.put("again", {"n": 7})
        with db.lock("report"):
            jobs = [db.queue("jobs").claim() for _ in range(2)]
        assert [job.body for job in jobs if job.done()] == ["first", "second"]
        patch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
        other["orders"].evolve(Schema().add_field("n", "int").add_field("m", "int", default=0))
        with pytest.raises(SchemaError):
            orders.update("o1", {"m": "text"})
        db.drop_collection("orders")


def new_items(db):
    items = db.create_collection("items", if_not_exists=True)
    items.create_index("m")
    items.put_many({f"batch{n}": {"n": n} for n in range(8)})
    items.put("single", {"n": 8, "m": 1})
    return items


def test_a_database_works_after_a_restore_with_default_options(db, url, address):
    with checking_validators(url):
        fill_shop(db)
    with restored(dump(url), address) as copy:
        check_shop(copy)


def test_a_dump_of_0_3_0_is_restored_and_then_migrated_by_connecting(address):
    with restored(OLD_DUMP, address, "--bypassDocumentValidation") as url:
        assert len(invalid_ids(url)) > 20
        migrate(url)
        with restored(dump(url), address) as copy:
            check_shop(copy)
        check_shop(url)


def test_a_long_migration_continues_after_connect_returns(replica_set):
    """An open transaction delays the sealing of one document."""
    with (
        restored(OLD_DUMP, replica_set, "--bypassDocumentValidation") as url,
        stored_database(url) as database,
        database.client.start_session() as session,
    ):
        entry = database[catalog.CATALOG].find_one({"name": "orders"})
        session.start_transaction()
        database[entry["stored_name"]].delete_one({"_id": "o7"}, session=session)
        with velocity.connect(url, timeout=TIMEOUT) as db:
            assert len(db["orders"]) == 20
            assert "'orders'" in db.health().checks["validators"]
            session.abort_transaction()
            eventually(lambda: db.health().checks["validators"] == "ok", every=0.1)
        assert invalid_ids(url) == []


def test_an_interrupted_migration_is_reported_and_finished(replica_set, monkeypatch):
    monkeypatch.setattr(unsealed, "WAIT_MAX", TIMEOUT)
    with restored(OLD_DUMP, replica_set, "--bypassDocumentValidation") as url:
        assert dies_in(url, lambda _: None, 1)
        with velocity.connect(url, timeout=TIMEOUT) as db:
            assert db.health().checks["validators"].startswith("warning: mongorestore may")
            db.compact()
            assert (invalid_ids(url), db.health().checks["validators"]) == ([], "ok")


@pytest.mark.parametrize("change", CHANGES)
def test_documents_are_valid_at_each_step_of_a_change(db, url, change, monkeypatch):
    """These are the states that an interruption can leave."""
    started, found = Commands.started, []

    def check_and_start(self, event):
        if event.command_name in CHANGING:
            found.append(invalid_ids(url))
        started(self, event)

    if change.startswith("migrate_types"):
        db._create_legacy("items")
    new_items(db)
    monkeypatch.setattr(Commands, "started", check_and_start)
    CHANGES[change](db)
    assert len(found) >= 3 and not any(found)
    assert (invalid_ids(url), db.health().checks["validators"]) == ([], "ok")


def test_documents_are_valid_while_another_client_writes(db, other, url):
    items, same = new_items(db), other["items"]
    with repeating(lambda n: same.put(str(n), {})), checking_validators(url):
        items.create_index("n")


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_a_write_just_before_the_validator_is_sealed(db, other, url, is_interrupted, monkeypatch):
    def interrupt():
        raise KeyboardInterrupt

    monkeypatch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
    monkeypatch.setattr(unsealed, "PATIENCE", 0.0)
    items, outdated = new_items(db), other["items"]
    with after(sealing, "seal_outdated", lambda: outdated.put("late", {})):
        if is_interrupted:
            with after(ddl, "enforce", interrupt), pytest.raises(KeyboardInterrupt):
                items.drop_index("m_1")
            migrate(url)
        else:
            items.drop_index("m_1")
    assert "late" in items and invalid_ids(url) == []


def test_a_long_change_does_not_look_abandoned(db, url):
    def wait_for_renewal():
        with stored_database(url) as database:
            entries = database[catalog.CATALOG]
            began = entries.find_one({"name": "items"})["applying"]
            eventually(lambda: entries.find_one({"applying": {"$gt": began}}), every=0.1)

    items = new_items(db)
    with after(sealing, "seal_outdated", wait_for_renewal):
        items.drop_index("m_1")


def test_a_change_rewrites_one_document_for_each_write_and_reports_none(db, url):
    def stored():
        with stored_database(url) as database:
            return list(database[items._source.definition.stored_name].find())

    items = new_items(db)
    before, revisions = stored(), [each.revision for each in items.scan()]
    with items.watch() as changes:
        items.create_index("n")
        assert len([each for each in stored() if each not in before]) == 2
        assert [each.revision for each in items.scan()] == revisions
        items.put("next", {})
        assert next(changes).id == "next"
