"""Every later version can read the checked-in directory of format version 1, in every
durable mode."""

import random
import shutil
import tarfile

import pytest

import velocity
from support.crash.disk import UNCHANGING, Disk, synced, watched, write_files
from support.crash.power_loss import power_loss
from support.releases.golden import ARCHIVE, SCHEMA, expected, fill
from support.same import same
from support.store import Store, contents
from velocity import ConsistencyError, Schema, SchemaError, UniqueError


@pytest.fixture
def golden(durable_mode, tmp_path):
    with tarfile.open(ARCHIVE) as archive:
        for member in archive.getmembers():
            assert member.isfile()
            target = tmp_path / member.name
            target.parent.mkdir(exist_ok=True)
            target.write_bytes(archive.extractfile(member).read())
    store = Store(durable_mode, tmp_path / "format1")
    yield store
    store.finish()


def check_contents(db):
    wanted = expected()
    assert db.list_collections() == sorted(wanted)
    for name, documents in wanted.items():
        found = contents(db[name])
        assert found.keys() == documents.keys()
        for id, (version, fields) in documents.items():
            assert found[id][0] == version
            assert same(found[id][1], fields), (name, id)


def test_contents(golden):
    check_contents(golden.open())


def test_verify(golden):
    golden.verify()


def test_expiry_consistency_levels_and_timestamps(golden):
    db = golden.open()
    history = db["history"]
    assert history["expires"].expires.year >= 2070
    assert history["expires, updated"].expires is not None
    assert history["updated"].expires is None
    assert history["updated"].created < history["updated"].modified
    assert history["updated"].modified.year >= 2024
    with pytest.raises(ConsistencyError, match="strong"):
        db["strong"].put("b", {}, consistency="local")


def test_schema_and_indexes(golden):
    described = golden.open()["described"]
    assert described.schema == Schema.from_dict(SCHEMA)
    assert [(index.name, index.unique) for index in described.indexes] == [
        ("mail_1_unique", True),
        ("age_1", False),
    ]
    with pytest.raises(UniqueError):
        described.insert("b", {"mail": "a"})
    with pytest.raises(SchemaError):
        described.insert("b", {"mail": "b", "other": 1})


def test_golden_directory_is_writable(golden):
    db = golden.open()
    history = db["history"]
    assert history.update("many versions", {"$inc": {"n": 1}}) == 301
    assert history.insert("deleted", {}) == 1
    history.delete("deleted")
    assert history.update("many versions", {"n": 299}) == 302
    db.create_collection("new").insert("a", {"value": 1})
    db.compact()
    db = golden.reopen()
    assert db["history"]["many versions"].version == 302
    assert db["new"]["a"].fields == {"value": 1}
    db.drop_collection("new")
    history = db["history"]
    history.delete("many versions")
    history.put_many(("many versions", {"n": n}) for n in range(300))
    check_contents(db)
    check_contents(golden.reopen())


def test_first_open_survives_a_crash_at_any_point(golden, tmp_path):
    """Simulates a kill and a power loss after each file operation, up to the end of the first
    compaction."""
    disk = Disk(
        golden.path, synced({path.name: path.read_bytes() for path in golden.path.iterdir()})
    )
    images, chance = [], random.Random(golden.mode)
    disk.on_call = lambda point, name, done: (
        done and point not in UNCHANGING and images.append(disk.image())
    )
    with watched(disk), golden.open() as db:
        db.compact()
    states = [files for image in images for files in (image.files(), power_loss(image, chance)[0])]
    states = {tuple(sorted(files.items())): files for files in states}.values()
    assert len(states) > 10
    for files in states:
        left = Store(golden.mode, tmp_path / "left")
        write_files(left.path, files)
        left.verify()
        with left.open() as db:
            check_contents(db)
        left.verify()
        shutil.rmtree(left.path)


def test_current_version_writes_the_same_contents(durable):
    """The calls that wrote the golden directory still produce its contents."""
    with durable.open() as db:
        fill(db)
        check_contents(db)
    durable.close()
    check_contents(durable.open())
    assert velocity.__version__
