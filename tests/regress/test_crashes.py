"""Data losses found by simulating crashes, each reproduced directly. Each docstring gives the bug's
cause and effect."""

import errno
import itertools

import pytest

import velocity
from support.crash.disk import Disk, apply_change, watched, write_files
from support.crash.files import segments
from support.faults import fault
from support.store import contents
from velocity import StorageError
from velocity._core import engine


def after_power_loss(image):
    """Yield the files for every subset of the pending directory changes, with all file
    data intact."""
    for done in itertools.product((False, True), repeat=len(image.pending)):
        names = dict(image.durable)
        for change, is_done in zip(image.pending, done):
            if is_done:
                apply_change(names, change)
        yield {name: image.contents[number][-1] for name, number in names.items()}


def open_files(files, directory, mode):
    write_files(directory, files)
    return velocity.open(directory, storage_mode=mode, flush_interval=3600)


@pytest.mark.slow
def test_recovered_segment_is_durable_before_the_manifest_lists_it(disk, durable_mode, tmp_path):
    """The process was killed before the first sync of a segment. Power then failed while recovery
    synced the manifest that lists it. The manifest survived, the segment's directory entry did not,
    and open failed."""
    db = velocity.open(disk.directory, storage_mode=durable_mode, flush_interval=3600)
    db.create_collection("users").put("a", {"n": 1})
    killed = disk.image()
    assert any(".seg" in name for change in killed.pending for name in change)
    db.close()

    write_files(tmp_path / "again", killed.files())
    again = Disk(tmp_path / "again", killed)
    images = []
    again.on_call = lambda point, name, done: images.append(again.image())
    with watched(again):
        velocity.open(again.directory, storage_mode=durable_mode, flush_interval=3600).close()
    for number, image in enumerate(images):
        for variant, files in enumerate(after_power_loss(image)):
            with open_files(files, tmp_path / f"{number}-{variant}", durable_mode) as db:
                assert contents(db["users"]) in ({}, {"a": (1, {"n": 1})})


@pytest.mark.parametrize("drop", [False, True], ids=["create", "drop"])
def test_failed_catalog_change_does_not_reappear_after_power_loss(
    drop, disk, durable_mode, tmp_path
):
    """The directory sync failed for the new manifest and again for the restored old one. The
    database did not enter the failed state, so it accepted and flushed writes. A power loss then
    activated the rejected manifest, and the flushed writes were lost with the collection that it
    does not list."""
    db = velocity.open(disk.directory, storage_mode=durable_mode, flush_interval=3600)
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    db.flush()
    with fault("sync", errno.EIO, once=True), pytest.raises(StorageError):
        db.drop_collection("users") if drop else db.create_collection("more")
    try:
        users.put("b", {"n": 2})
        db.flush()
    except StorageError:
        assert "until reopened" in db.health().checks["log"]
        return
    for variant, files in enumerate(after_power_loss(disk.image())):
        with open_files(files, tmp_path / f"{variant}", durable_mode) as copy:
            assert copy.list_collections() == ["users"]
            assert set(copy["users"]) == {"a", "b"}


def test_failed_catalog_change_without_effect_leaves_the_database_writable(durable_mode, tmp_path):
    """While the old manifest is intact, a failed catalog change has no other effect."""
    with velocity.open(tmp_path / "data", storage_mode=durable_mode) as db:
        users = db.create_collection("users")
        for point in ("open", "write"):
            with fault(point, errno.EMFILE):
                for call in (
                    lambda: db.create_collection("more"),
                    lambda: db.drop_collection("users"),
                ):
                    with pytest.raises(StorageError):
                        call()
            users.put(point, {"n": 1})
            db.flush()
        assert db.list_collections() == ["users"]
    with velocity.open(tmp_path / "data", storage_mode=durable_mode) as db:
        assert set(db["users"]) == {"open", "write"}


def test_leftover_of_a_failed_segment_creation_does_not_block_writes(durable_mode, tmp_path):
    """The next attempt reused the name and found the file in place, so every later write failed."""
    with velocity.open(tmp_path / "data", storage_mode=durable_mode) as db:
        users = db.create_collection("users")
        with fault("map", errno.ENOMEM), fault("remove", errno.EACCES), pytest.raises(StorageError):
            users.put("a", {"n": 1})
        assert users.put("a", {"n": 2}) == 1
    with velocity.open(tmp_path / "data", storage_mode=durable_mode) as db:
        assert contents(db["users"]) == {"a": (1, {"n": 2})}
    assert velocity.verify(tmp_path / "data").ok


@pytest.mark.slow
def test_segment_leaves_the_manifest_before_its_file_is_removed(disk, durable_mode, tmp_path):
    """The first sync of a segment failed after the manifest listed it, and its rejected frames were
    erased. Open removed the empty file before it replaced the manifest; after a power loss between
    the two, every open failed."""
    db = velocity.open(disk.directory, storage_mode=durable_mode, sync_writes=True)
    users = db.create_collection("users")
    failing = [False]

    def fail(point, name, done):
        if point == "rename" and done and not failing[0]:
            failing[0] = True
            engine.fault_set("sync_directory", 0, errno.EIO)

    disk.on_call = fail
    with pytest.raises(StorageError):
        users.put("a", {"n": 1})
    disk.on_call = lambda point, name, done: None
    engine.fault_clear()
    with pytest.raises(StorageError):
        db.close()

    images = []
    disk.on_call = lambda point, name, done: images.append(disk.image())
    velocity.open(disk.directory, storage_mode=durable_mode).close()
    disk.on_call = lambda point, name, done: None
    for number, image in enumerate(images):
        for variant, files in enumerate(after_power_loss(image)):
            with open_files(files, tmp_path / f"{number}-{variant}", durable_mode) as db:
                assert contents(db["users"]) in ({}, {"a": (1, {"n": 1})})


@pytest.fixture
def unsynced(disk, durable_mode, small_segments):
    """Return the files of a database whose newest segment was never synced, that segment's name,
    and all documents."""
    db = velocity.open(disk.directory, storage_mode=durable_mode, flush_interval=3600)
    users = db.create_collection("users")
    users.put("a", {"data": bytes(100)})
    db.flush()
    n = 0
    while len(segments(disk.directory)) < 2:
        users.put(f"u{n}", {"data": bytes(3000)})
        n += 1
    return disk.image().files(), segments(disk.directory)[-1].name, contents(users)


def test_empty_compaction_output_is_not_the_end_of_the_log(unsynced, durable_mode, tmp_path):
    """The process was killed between creating and writing the compaction output, whose id is lower
    than that of a segment started concurrently. Recovery treated the empty file as the end of the
    log and removed the newer segment."""
    files, newest, documents = unsynced
    number = int(newest[:-4], 16)
    newer = bytearray(files.pop(newest))
    # Give the newest segment the next id, as if compaction had started before it.
    files[newest] = b""
    files[f"{number + 1:010x}.seg"] = renumbered(newer, number + 1)
    with open_files(files, tmp_path / "crashed", durable_mode) as db:
        assert contents(db["users"]) == documents


def renumbered(segment, number):
    """A segment's bytes with another id in its header."""
    import xxhash

    segment[16:24] = number.to_bytes(8, "little")
    seed = int.from_bytes(segment[56:64], "little")
    segment[48:56] = xxhash.xxh3_64_intdigest(bytes(segment[:48]), seed).to_bytes(8, "little")
    return bytes(segment)


def test_health_reports_the_file_when_a_segment_lost_all_its_frames(
    disk, durable_mode, small_segments, tmp_path
):
    """The segment's first frame did not reach the disk, so later segments were dropped. The health
    check reported how many bytes were truncated, but not where."""
    db = velocity.open(disk.directory, storage_mode=durable_mode, flush_interval=3600)
    users = db.create_collection("users")
    n = 0
    while len(segments(disk.directory)) < 2:
        users.put(f"u{n}", {"data": bytes(3000)})
        n += 1
    files = disk.image().files()
    first = min(name for name in files if name.endswith(".seg"))
    files[first] = files[first][:128] + bytes(len(files[first]) - 128)
    with open_files(files, tmp_path / "crashed", durable_mode) as db:
        assert contents(db["users"]) == {}
        assert (
            f"truncated an incomplete write (torn tail) at {tmp_path / 'crashed' / first}"
            in str(db.health())
        )


@pytest.mark.parametrize("size", [1, 8, 40, 100])
def test_partly_written_header_is_not_corruption(size, unsynced, durable_mode, tmp_path):
    """After a crash during segment creation left part of the header on disk, open failed."""
    files, newest, documents = unsynced
    files[newest] = files[newest][:size] + bytes(len(files[newest]) - size)
    write_files(tmp_path / "seen", files)
    assert velocity.verify(tmp_path / "seen").ok
    with open_files(files, tmp_path / "crashed", durable_mode) as db:
        found = contents(db["users"])
        assert found.items() < documents.items()
        assert "a" in found


def test_obsolete_hint_and_checkpoint_files_are_removed(durable_mode, tmp_path):
    """Older versions wrote hint and checkpoint files. Partly written hints were never removed."""
    data = tmp_path / "data"
    with velocity.open(data, storage_mode="persistent") as db:
        db.create_collection("users").put("a", {"n": 1})
    for name in ("00000000ff.hint", "00000000ff.hint.tmp", "notes.hint", "CHECKPOINT"):
        (data / name).write_bytes(b"of an older version")
    with velocity.open(data, storage_mode=durable_mode) as db:
        assert contents(db["users"]) == {"a": (1, {"n": 1})}
    assert {path.name for path in data.glob("*.hint*")} == {"notes.hint"}
    assert not (data / "CHECKPOINT").exists()


def test_health_reports_a_failed_manifest_write(durable_mode, tmp_path):
    """create_collection raised, but the health check reported no problem."""
    with velocity.open(tmp_path / "data", storage_mode=durable_mode) as db:
        with fault("write", errno.EIO), pytest.raises(StorageError):
            db.create_collection("users")
        health = db.health()
        assert not health.ok
        assert "write" in health.checks["disk"]
        db.create_collection("users")
        assert db.health().ok
