"""New directories are private, and the files of another user stay usable by the owner."""

import os
import stat

import pytest

import velocity
from support.processes.children import run_in_fork
from velocity.py.cluster.bootstrap import create_cluster
from velocity.py.tools.cli import main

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


@pytest.fixture(params=[(0o755, 0o700, 0o600), (0o2775, 0o2770, 0o660)], ids=["plain", "setgid"])
def modes(request, tmp_path):
    """The modes that a new directory and a file must get in `tmp_path`, with the usual umask."""
    tmp_path.chmod(request.param[0])
    before = os.umask(0o022)
    yield request.param[1:]
    os.umask(before)


def modes_in(directory):
    """Return the modes of all directories, and those of all files."""
    found = [directory, *directory.rglob("*")]
    return tuple(
        {stat.S_IMODE(each.stat().st_mode) for each in found if each.is_dir() is is_directory}
        for is_directory in (True, False)
    )


def test_new_directories_and_backups_are_private(tmp_path, modes):
    data, backup = tmp_path / "data", tmp_path / "monday.vdb"
    expected = {modes[0]}, {modes[1]}
    with velocity.open(data, share=True) as db:
        db.create_collection("users").put("a", {})
        db.backup(backup)
        assert modes_in(data) == expected
    assert stat.S_IMODE(backup.stat().st_mode) == modes[1]
    velocity.restore(backup, tmp_path / "restored")
    velocity.repair(data, tmp_path / "repaired")
    assert main(["copy", str(data), str(tmp_path / "copied")]) == 0
    for name in ("restored", "repaired", "copied"):
        assert modes_in(tmp_path / name) == expected, name


@pytest.mark.needs("search")
def test_a_search_index_is_private(tmp_path, modes):
    schema = velocity.Schema("notes").add_field("text", velocity.FieldType.STRING, fulltext=True)
    with velocity.open(tmp_path / "data") as db:
        notes = db.create_collection("notes", schema)
        notes.put("a", {"text": "apple"})
        assert len(notes.search("apple")) == 1
    assert modes_in(tmp_path / "data") == ({modes[0]}, {modes[1]})


@pytest.mark.parametrize(("mode", "of_files"), [(0o700, 0o600), (0o750, 0o640), (0o770, 0o660)])
def test_an_existing_directory_decides_the_modes(tmp_path, modes, mode, of_files):
    """This includes the subdirectories of a node, and the files that a restore moves."""
    with velocity.open() as db:
        db.create_collection("users", consistency="strong").put("a", {})
        db.backup(tmp_path / "monday.vdb")
    (data := tmp_path / "data").mkdir()
    data.chmod(mode)
    velocity.restore(tmp_path / "monday.vdb", data)
    create_cluster(str(data), "n1")
    assert (data / "journal").is_dir() and (data / "replicated").is_dir()
    assert modes_in(data) == ({mode}, {of_files})
