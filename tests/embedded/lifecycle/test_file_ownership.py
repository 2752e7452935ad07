"""Files created by another user, such as root, stay usable by the directory's owner."""

import os

import pytest

import velocity
from support.processes.children import run_in_fork

pytestmark = pytest.mark.needs("directory")

NOBODY = 65534
root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to switch users")


def fill(path, mode):
    with velocity.open(path, storage_mode=mode) as db:
        users = db["users"] if "users" in db.list_collections() else db.create_collection("users")
        for n in range(300):
            users.put(str(n), {"n": n, "text": "x" * 500})
        db.compact()


def fill_closed_to_others(path, mode):
    before = os.umask(0o077)
    try:
        fill(path, mode)
    finally:
        os.umask(before)


@root
@pytest.mark.parametrize("mode", [0o700, 0o750, 0o2775])
@pytest.mark.other_user
def test_the_owner_is_not_locked_out_by_root(durable, mode):
    path = durable.path
    path.mkdir()
    os.chown(path, NOBODY, NOBODY)
    path.chmod(mode)
    fill_closed_to_others(path, durable.mode)
    for file in path.iterdir():
        assert (file.stat().st_uid, file.stat().st_gid) == (NOBODY, NOBODY), file
        assert file.stat().st_mode & 0o777 == mode & 0o664, file

    def use_as_owner():
        os.setgroups([])
        os.setgid(NOBODY)
        os.setuid(NOBODY)
        fill(path, durable.mode)

    assert not run_in_fork(use_as_owner)


@root
def test_new_directory_inherits_the_owner_of_its_parent(durable):
    parent = durable.path.parent / "home"
    parent.mkdir()
    os.chown(parent, NOBODY, NOBODY)
    fill(parent / "a" / "b", durable.mode)
    for made in (parent / "a", parent / "a" / "b", parent / "a" / "b" / "MANIFEST"):
        assert made.stat().st_uid == made.stat().st_gid == NOBODY


@root
def test_group_writable_directory_gets_group_writable_files(durable):
    """Root owns the directory, as is common for /var/lib/app, and the service is in its group."""
    path = durable.path
    path.mkdir()
    os.chown(path, 0, NOBODY)
    path.chmod(0o2770)
    fill_closed_to_others(path, durable.mode)
    assert {file.stat().st_mode & 0o060 for file in path.iterdir()} == {0o060}


@pytest.mark.needs("search")
@root
def test_search_index_created_by_root_belongs_to_the_directory_owner(tmp_path):
    path = tmp_path / "data"
    path.mkdir()
    os.chown(path, NOBODY, NOBODY)
    schema = velocity.Schema("notes").add_field("text", velocity.FieldType.STRING, fulltext=True)
    with velocity.open(path) as db:
        notes = db.create_collection("notes", schema)
        notes.put("a", {"text": "apple"})
        assert [doc.id for doc in notes.search("apple")] == ["a"]
    found = [path / "search", *(path / "search").rglob("*")]
    assert len(found) > 3
    assert {each.stat().st_uid for each in found} == {NOBODY}
