"""Backups under concurrent writes, corruption, SIGKILL and a full disk."""

import itertools
import os
import random
import resource
import shutil
import signal
import subprocess
import sys
import threading

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, join
from velocity import CorruptionError, StorageError

DOCUMENTS = 400
MANY = 20_000  # enough that a backup scans them in several slices


def write_history(db, batches):
    """Write batches that each update a document per collection, and delete or create one."""
    for n in batches:
        id, other = f"d{n % DOCUMENTS}", f"t{n % 50}"
        operations = [velocity.BatchOperation("put", name, id=id, fields={"n": n}) for name in "ab"]
        operations.append(
            velocity.BatchOperation("put", "many", id=f"m{n % MANY}", fields={"n": n})
        )
        if n // 50 % 2:
            operations.append(velocity.BatchOperation("delete", "a", id=other))
        else:
            operations.append(velocity.BatchOperation("put", "a", id=other, fields={"t": n}))
        db.batch(operations)


def check_snapshot(db):
    """Check that the state is the result of a prefix of the batches. Return the last one."""
    a, b = db["a"], db["b"]
    values = {d.id: d["n"] for d in b.scan()}
    last = max(values.values())
    expected = {f"d{n % DOCUMENTS}": n for n in range(max(1, last - DOCUMENTS + 1), last + 1)}
    assert values == expected
    assert {d.id: d["n"] for d in a.scan(prefix="d")} == expected
    toggled = {f"t{n % 50}": n for n in range(max(1, last - 49), last + 1) if not n // 50 % 2}
    assert {d.id: d["t"] for d in a.scan(prefix="t")} == toggled
    written = {f"m{n}": 0 for n in range(MANY)} | {f"m{n % MANY}": n for n in range(1, last + 1)}
    assert {d.id: d["n"] for d in db["many"].scan()} == written
    return last


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mode", "sync"), [("memory-only", False), ("memory-first", False), ("persistent", True)]
)
def test_backup_during_writes_is_a_consistent_snapshot(mode, sync, tmp_path):
    directory = None if mode == "memory-only" else tmp_path / "data"
    stop, chain, last = threading.Event(), [], 0
    numbers = itertools.takewhile(lambda n: not stop.is_set(), itertools.count(1))
    with velocity.open(directory, storage_mode=mode, sync_writes=sync) as db:
        for name in "ab":
            db.create_collection(name)
        db.create_collection("many").put_many((f"m{n}", {"n": 0}) for n in range(MANY))
        write_history(db, itertools.islice(numbers, 2 * DOCUMENTS))
        writer = threading.Thread(target=write_history, args=(db, numbers))
        writer.start()
        try:
            for n in range(4):
                sequence = db.stats().sequence
                eventually(lambda: db.stats().sequence > sequence + 100)  # noqa: B023
                chain.append(tmp_path / f"{n}.vdb")
                db.backup(chain[-1], since=chain[-2] if n else None)
        finally:
            stop.set()
            join(writer)
    for n in range(1, 5):
        velocity.restore(chain[:n], tmp_path / f"new{n}")
        with velocity.open(tmp_path / f"new{n}") as db:
            moment = check_snapshot(db)
        assert moment > last
        last = moment


def small_backup(path):
    with velocity.open() as db:
        users = db.create_collection("users", consistency="strong")
        users.put_many((f"u{n}", {"n": n, "name": "ä"}) for n in range(4))
        db.backup(path)


def test_verify_detects_every_bit_flip(tmp_path):
    file, new = tmp_path / "a.vdb", tmp_path / "new"
    small_backup(file)
    whole = file.read_bytes()
    for at in range(8 * len(whole)):
        damaged = bytearray(whole)
        damaged[at // 8] ^= 1 << at % 8
        file.write_bytes(damaged)
        assert not velocity.verify(file).ok, f"bit {at}"
        if at % 97 == 0:
            with pytest.raises(CorruptionError):
                velocity.restore(file, new)
            assert not new.exists()


def test_verify_detects_truncated_or_extended_backup(tmp_path):
    file = tmp_path / "a.vdb"
    small_backup(file)
    whole = file.read_bytes()
    for size in range(len(whole)):
        file.write_bytes(whole[:size])
        assert not velocity.verify(file).ok
    file.write_bytes(whole + b"\0")
    assert not velocity.verify(file).ok


BACKUPS = """
import sys, velocity
with velocity.open() as db:
    db.create_collection("a").put_many((f"u{n}", {"n": n}) for n in range(50_000))
    print(flush=True)
    while True:
        db.backup(sys.argv[1])
"""
RESTORE = """
import sys, velocity
print(flush=True)
velocity.restore(sys.argv[1], sys.argv[2])
print("done", flush=True)
"""


def run_and_kill(code, *arguments, after):
    """Return whether the process was killed before it finished."""
    process = Program([sys.executable, "-c", code, *arguments], stdout=subprocess.PIPE)
    process.stdout.readline()
    try:
        process.wait(after)
    except subprocess.TimeoutExpired:
        process.send_signal(signal.SIGKILL)
    rest = process.stdout.read()
    process.stdout.close()
    process.wait(DEADLINE)
    return not rest


@pytest.mark.slow
def test_killed_backup_keeps_the_previous_file(tmp_path):
    file, chance = tmp_path / "a.vdb", random.Random(1)
    for _ in range(8):
        assert run_and_kill(BACKUPS, str(file), after=chance.uniform(0.001, 0.2))
        assert not file.exists() or velocity.verify(file).records == 50_000
    with velocity.open() as db:
        db.create_collection("a")
        db.backup(file)
    assert os.listdir(tmp_path) == ["a.vdb"]


@pytest.mark.slow
def test_killed_restore_can_be_repeated(tmp_path):
    file, chance = tmp_path / "a.vdb", random.Random(2)
    with velocity.open() as db:
        db.create_collection("a").put_many((f"u{n}", {"n": n}) for n in range(30_000))
        db.backup(file)
    killed, longest = 0, 0.5
    for n in itertools.count():
        new = tmp_path / f"new{n}"
        while run_and_kill(RESTORE, str(file), str(new), after=chance.uniform(0, longest)):
            killed += 1
            if killed % 3 == 0:
                velocity.restore(file, new)
                break
        else:
            longest *= 0.7  # until the kill interrupts a restore, even on a fast machine
        with velocity.open(new, create=False) as db:
            assert len(db["a"]) == 30_000
        assert "restore.tmp" not in os.listdir(new)
        shutil.rmtree(new)
        if killed >= 12:
            break


def test_full_disk_keeps_the_previous_backup(tmp_path):
    """A file size limit simulates the full disk: both make a write fail partway."""
    file = tmp_path / "a.vdb"
    small_backup(file)
    before = file.read_bytes()
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    handler = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    with velocity.open() as db:
        db.create_collection("a").put_many((f"u{n}", {"n": n}) for n in range(50_000))
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1]))
        try:
            with pytest.raises(StorageError, match=r"a\.vdb: cannot write the backup"):
                db.backup(file)
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
            signal.signal(signal.SIGXFSZ, handler)
        assert file.read_bytes() == before
        assert os.listdir(tmp_path) == ["a.vdb"]
        db.backup(file)
    assert velocity.verify(file).records == 50_000
