"""compact() erases the field names that no document has, and everything can still use them."""

import contextlib
import errno

import pytest

import velocity
from support.blocks import outside
from support.compaction import PLAIN as KEY
from support.compaction import traces
from support.crash.files import image
from support.faults import fault
from support.field_names import flood
from support.waiting import DEADLINE

CARD = {"name": "ada", "contacts": [{KEY: 1}]}
HAS_KEY = {f"contacts.{KEY}": 1}


@pytest.fixture
def path(tmp_path):
    return tmp_path / "data"


@pytest.fixture(params=["numbered", "inline", "last"])
def db(request, path):
    """A database whose only document with KEY is "ada". Later names keep KEY's number a gap."""
    with velocity.open(path, storage_mode="persistent") as db:
        users = db.create_collection("users")
        users.put("bob", {"name": "bob"})
        users.put("ada", flood() | CARD if request.param == "inline" else CARD)
        users.put("ada", CARD)
        users.put("bob", {"name": "bob"} if request.param == "last" else {"later": 1})
        yield db


def erase(db, path):
    db["users"].delete("ada")
    db.compact()
    assert not traces(path)


def crashed(path):
    """Open a copy of the directory, as a kill would leave it."""
    return velocity.open(image(path, path.with_name("crashed")))


def assert_has_card(db, id="eve"):
    assert db["users"][id].to_dict() == CARD
    assert [each.id for each in db["users"].find(HAS_KEY)] == [id]


def test_no_file_and_no_later_backup_has_the_key(db, path):
    erase(db, path)
    db["users"].put("cy", {"new": 1})
    db.backup(path.with_name("later.vdb"))
    db.close()
    assert not traces(path.parent) and velocity.verify(path).ok
    assert (path / "MANIFEST").stat().st_size < 1000


def test_a_document_that_was_read_keeps_the_key_and_can_be_stored(db, path):
    ada = db["users"]["ada"]
    erase(db, path)
    assert ada["contacts"][0][KEY] == 1
    db["users"].put("eve", ada)
    with crashed(path) as copy:
        assert_has_card(copy)


def test_a_transaction_commits_a_key_that_was_erased_after_its_write(db, path):
    with db.transaction() as tx:
        tx.put("users", "eve", CARD)
        outside(erase, db, path)
    with crashed(path) as copy:
        assert_has_card(copy)


def test_an_update_operator_stores_the_key_again(db, path):
    erase(db, path)
    db["users"].update("bob", {"$set": {f"contacts.{KEY}": 1}})
    with crashed(path) as copy:
        assert copy["users"].find_one(HAS_KEY).id == "bob"


def test_a_write_that_failed_does_not_count_as_storing_the_key(db, path):
    erase(db, path)
    with fault("allocate", errno.ENOSPC), pytest.raises(velocity.StorageError):
        db["users"].put("eve", CARD | {"name": "x" * 5_000_000})
    db["users"].put("eve", CARD)
    with crashed(path) as copy:
        assert_has_card(copy)


@pytest.mark.parametrize("renames", range(7))
def test_a_read_only_process_follows_after_a_failed_erasure(path, renames):
    with velocity.open(path) as db:
        users = db.create_collection("users")
        users.put_many({"ada": CARD, "bob": {"later": 1}})
        users.delete("ada")
        with fault("rename", errno.ENOSPC, renames), contextlib.suppress(velocity.StorageError):
            db.compact()
        with velocity.open(path, read_only=True) as reader:
            db.create_collection("other")
            reader.refresh(DEADLINE)
            users.put("eve", CARD)
            reader.refresh(DEADLINE)
            assert_has_card(reader)
        with crashed(path) as copy:
            assert_has_card(copy)


def test_a_client_uses_the_key_before_and_after(db, path):
    with velocity.serve(db, "127.0.0.1:0") as server, velocity.connect(*server.addresses) as client:
        assert_has_card(client, "ada")
        erase(db, path)
        client["users"].put("eve", CARD)
        assert_has_card(client)
    with crashed(path) as copy:
        assert_has_card(copy)


def test_the_key_is_written_again_after_a_restart(db, path):
    erase(db, path)
    db.close()
    with velocity.open(path) as db, velocity.serve(db, "127.0.0.1:0") as server:
        db["users"].put("cy", {"other": {"key": 1}})
        with velocity.connect(*server.addresses) as client:
            client["users"].put("eve", CARD)
            assert client["users"]["cy"].to_dict() == {"other": {"key": 1}}
    (path / "RUNS").unlink()
    with velocity.open(path) as db:
        assert_has_card(db)


def test_a_snapshot_still_reads_the_key(db):
    with db.snapshot() as snapshot:
        db["users"].delete("ada")
        db.compact()
        assert_has_card(snapshot, "ada")


def test_unread_history_keeps_the_key(db, path):
    db["users"].delete("ada")
    with db["users"].watch() as changes:
        db["users"].put("cy", {})
        since = changes.next(DEADLINE)
        db["users"].put("eve", CARD)
        db["users"].delete("eve")
        db.compact()
        with crashed(path) as copy, copy["users"].watch(since=since) as resumed:
            assert resumed.next(DEADLINE).document.to_dict() == CARD


def test_a_read_only_process_postpones_the_erasure(db, path, caplog):
    with velocity.open(path, read_only=True) as reader:
        db["users"].put("cy", {"gone": 1})
        db["users"].delete_many(["ada", "cy"])
        db.compact()
        assert "has kept the field names" in caplog.text
        db.close()
        with velocity.open(path) as db:
            db["users"].put("eve", CARD)
        reader.refresh(DEADLINE)
        assert_has_card(reader)
    with velocity.open(path) as db:
        db["users"].delete("eve")
        erase(db, path)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_later_read_only_process_and_its_clients_learn_the_key(db, path, restarts):
    db["users"].create_index("contacts")
    erase(db, path)
    with (
        velocity.open(path, read_only=True) as reader,
        velocity.serve(reader, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses) as client,
    ):
        assert client["users"]["bob"] and not reader["users"].find(HAS_KEY)
        if restarts:
            db.close()
            db = velocity.open(path)
        with db:
            db["users"].put("eve", CARD)
            reader.refresh(DEADLINE)
        assert_has_card(reader)
        assert_has_card(client)
        assert client["users"]["eve"]["contacts"] == CARD["contacts"]
        assert reader["users"].find_one({"contacts": {KEY: 1}}).id == "eve"


def test_a_running_backup_postpones_the_erasure(db, path, caplog):
    db["users"].put("cy", {"gone": 1})
    db["users"].delete_many(["ada", "cy"])
    db.backup(path.with_name("full.vdb"), progress=lambda _: db.compact())
    assert "a backup is running" in caplog.text
    db.compact()
    assert not traces(path)


@pytest.mark.parametrize("returns", [False, True])
def test_a_chain_of_backups_spans_the_erasure(db, path, returns):
    chain = [path.with_name("full.vdb"), path.with_name("next.vdb")]
    db.backup(chain[0])
    erase(db, path)
    db.close()
    with velocity.open(path) as db:
        db["users"].put("eve", CARD if returns else {"other": 1})
        documents = list(db["users"].scan())
        db.backup(chain[1], since=chain[0])
    velocity.restore(chain, path.with_name("restored"))
    with velocity.open(path.with_name("restored")) as restored:
        assert list(restored["users"].scan()) == documents
        assert restored["users"].count(HAS_KEY) == returns


def test_repair_finds_a_key_that_was_stored_again(db, path):
    erase(db, path)
    db["users"].put("eve", CARD)
    copy = image(path, path.with_name("crashed"))
    velocity.repair(copy, path.with_name("repaired"))
    with velocity.open(path.with_name("repaired")) as repaired:
        assert_has_card(repaired)
