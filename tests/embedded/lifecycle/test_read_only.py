"""read_only on a directory without an owner: all data is readable, and no file is modified.

test_following.py covers reading while an owner is running.
"""

import os
import shutil
import subprocess
import sys

import pytest

import velocity
from support.crash.files import image, state
from support.processes.children import run_in_fork
from support.store import contents
from velocity import NotFoundError, ReadOnlyError

pytestmark = pytest.mark.needs("directory")


def fill(db):
    users = db.create_collection("users")
    users.put_many((f"u{n:04}", {"n": n, "text": "x" * (n % 50) * 20}) for n in range(2000))
    users.create_index("n")
    users.delete_many([f"u{n:04}" for n in range(0, 2000, 3)])
    users.put("gone", {}, ttl=1e-6)
    return contents(users)


@pytest.mark.parametrize("killed", [False, True], ids=["closed", "killed"])
def test_reads_everything_and_modifies_no_file(durable, killed, tmp_path, small_segments):
    db = durable.open(flush_interval=3600)
    expected = fill(db)
    directory = durable.path
    if killed:
        directory = image(durable.path, tmp_path / "killed")
    else:
        durable.close()
    before = state(directory)
    with velocity.open(directory, storage_mode=durable.mode, read_only=True) as db:
        users = db["users"]
        assert contents(users) == expected
        assert users.find({"n": {"$gte": 1990}}).total == 7
        assert "gone" not in users
        assert db.health().ok
        db.flush()
        assert db.stats().documents == len(expected) + ("gone" in expected)
        with pytest.raises(ReadOnlyError, match="read_only"):
            users.put("a", {})
        with pytest.raises(ReadOnlyError):
            db.create_collection("more")
        with pytest.raises(ReadOnlyError):
            db.compact()
        assert contents(users) == expected
    assert state(directory) == before
    assert velocity.verify(directory).ok
    assert state(directory) == before


@pytest.mark.other_user
def test_needs_no_write_permission(persistent):
    expected = fill(persistent.open())
    persistent.close()
    for path in persistent.path.iterdir():
        path.chmod(0o444)
    persistent.path.chmod(0o555)

    def read():
        if os.getuid() == 0:
            os.setgid(65534)
            os.setuid(65534)
        with velocity.open(persistent.path, read_only=True) as db:
            assert contents(db["users"]) == expected
        assert velocity.verify(persistent.path).ok

    assert run_in_fork(read) == ""
    persistent.path.chmod(0o755)
    for path in persistent.path.iterdir():
        path.chmod(0o644)


def test_reader_does_not_block_an_owner(durable):
    fill(durable.open())
    durable.close()
    with durable.open(read_only=True) as reader:
        program = f"""
import velocity
with velocity.open({str(durable.path)!r}) as db:
    db["users"].clear()
    db.compact()
    db["users"].put("new", {{}})
"""
        subprocess.run([sys.executable, "-c", program], check=True, timeout=60)
        reader.refresh()
        assert list(reader["users"]) == ["new"]


@pytest.mark.parametrize(
    "settings", [{"read_only": True}, {"create": False}], ids=lambda s: next(iter(s))
)
def test_missing_database_raises_not_found(tmp_path, settings):
    (tmp_path / "empty").mkdir()
    (tmp_path / "other").mkdir()
    (tmp_path / "other" / "thesis.txt").touch()
    for name in ("nowhere", "empty", "other"):
        with pytest.raises(NotFoundError, match=f"{name}: no database found"):
            velocity.open(tmp_path / name, **settings)
    assert sorted(path.name for path in tmp_path.rglob("*")) == ["empty", "other", "thesis.txt"]


def test_create_false_opens_an_existing_database(tmp_path):
    velocity.open(tmp_path / "d").close()
    with velocity.open(tmp_path / "d", create=False) as db:
        db.create_collection("users").put("a", {})


def test_schema_defaults_are_visible_in_a_read_only_copy(persistent):
    users = persistent.open().create_collection("users")
    users.put("a", {})
    users.evolve(
        velocity.Schema("users").add_field("n", velocity.FieldType.INT, default=1, indexed=True)
    )
    persistent.close()
    copy = persistent.path.parent / "copy"
    shutil.copytree(persistent.path, copy)
    with velocity.open(copy, read_only=True) as db:
        assert db["users"].find_one({"n": 1}).id == "a"


def test_deleted_segment_raises_corruption_error(persistent):
    fill(persistent.open())
    persistent.close()
    next(persistent.path.glob("*.seg")).unlink()
    with pytest.raises(velocity.CorruptionError, match="missing"):
        velocity.open(persistent.path, read_only=True)
    persistent.verified = False
