"""The cost of creating a collection does not depend on the number of collections."""

import random
import shutil

import pytest

import velocity
from support.crash.files import image
from support.releases import golden
from support.store import contents
from velocity import NotFoundError
from velocity._core import engine
from velocity._core.testing import storage

pytestmark = pytest.mark.needs("directory")

COUNT = 3000


@pytest.fixture
def calls():
    """Record the names of the file system calls."""
    seen = []
    engine.file_watch(lambda point, path, to, done, error: seen.append(point) if done else None)
    yield seen
    engine.file_watch(None)


def test_create_collection_appends_to_the_manifest(durable, calls, tmp_path):
    db = durable.open(flush_interval=3600.0)
    for n in range(COUNT):
        db.create_collection(f"c{n}")
    assert (
        calls.count("rename") < 12
    )  # the manifest is only rewritten when the appended entries outgrow it
    for n in range(0, COUNT, 2):
        db.drop_collection(f"c{n}")
    db["c1"].create_index("n")
    db["c1"].put("a", {"n": 1})
    assert len(db.list_collections()) == COUNT // 2
    with velocity.open(
        image(durable.path, tmp_path / "killed"), storage_mode=durable.mode
    ) as killed:
        assert sorted(killed.list_collections()) == sorted(f"c{n}" for n in range(1, COUNT, 2))
        assert contents(killed["c1"]) == {"a": (1, {"n": 1})}
        assert killed["c1"].find({"n": 1}).total == 1
        assert killed.create_collection("more").put("b", {}) == 1


def test_torn_manifest_entry_is_truncated(durable, tmp_path):
    """A collection being created at a power failure is absent, and all others survive."""
    db = durable.open()
    db.create_collection("a")
    before = (durable.path / "MANIFEST").stat().st_size
    db.create_collection("b")
    killed = image(durable.path, tmp_path / "killed")
    data = (killed / "MANIFEST").read_bytes()
    assert len(data) > before
    torn = data[:32] + bytes(32) + data[64 : before + 20]  # the watermarks cover no entry yet
    (killed / "MANIFEST").write_bytes(torn)
    assert velocity.verify(killed).ok
    with velocity.open(killed, storage_mode=durable.mode) as db:
        assert db.list_collections() == ["a"]
        db.create_collection("b").put("x", {})
    with velocity.open(killed, storage_mode=durable.mode) as db:
        assert sorted(db.list_collections()) == ["a", "b"]
        assert "x" in db["b"]


def test_format_1_manifest_is_upgraded(durable, tmp_path):
    """Opening for writing upgrades the manifest to format 3, which older versions reject."""
    shutil.rmtree(tmp_path / "old", ignore_errors=True)
    shutil.unpack_archive(golden.ARCHIVE, tmp_path / "old")
    for manifest in (tmp_path / "old").rglob("MANIFEST"):
        assert manifest.read_bytes()[8] == 1
        with velocity.open(manifest.parent, read_only=True) as db:
            expected = {name: contents(db[name]) for name in db.list_collections()}
        assert manifest.read_bytes()[8] == 1
        with velocity.open(manifest.parent, storage_mode=durable.mode) as db:
            assert manifest.read_bytes()[8] == 3
            assert {name: contents(db[name]) for name in db.list_collections()} == expected
        listed = storage.manifest_load(manifest.parent)["segments"]
        assert all(a["first"] < b["first"] for a, b in zip(listed, listed[1:], strict=False))


@pytest.mark.slow
def test_lookup_by_name_across_many_drops_and_creates():
    rng = random.Random(5)
    with velocity.open() as db:
        expected = {}
        for n in range(6000):
            name = f"c{rng.randrange(1500)}"
            if name in expected and rng.random() < 0.7:
                db.drop_collection(name)
                del expected[name]
                with pytest.raises(NotFoundError):
                    db.collection(name)
            elif name not in expected:
                db.create_collection(name).put("n", {"n": n})
                expected[name] = n
        assert db.list_collections() == sorted(expected)
        assert {name: db[name]["n"]["n"] for name in expected} == expected
