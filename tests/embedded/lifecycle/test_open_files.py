"""A log with hundreds of segments works under a low limit on open files."""

import subprocess
import sys

import pytest

import velocity
from support.processes.children import TESTS
from support.store import contents
from support.waiting import DEADLINE

pytestmark = pytest.mark.needs("directory")

COUNT = 6000

SERVE = """
import os, random, sys, threading
import velocity
from velocity._core import engine

engine.segment_size_set(16384)
directory, mode, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
cache = {"cache_size": 0.1} if mode == "persistent" else {}
with velocity.open(directory, storage_mode=mode, **cache) as db:
    users = db.create_collection("users")
    for start in range(0, count, 10):
        users.put_many((f"u{n}", {"n": n, "noise": random.randbytes(300)}) for n in range(start, start + 10))
    assert len([n for n in os.listdir(directory) if n.endswith(".seg")]) > 100

def read(seed):
    for n in random.Random(seed).sample(range(count), 1500):
        assert users[f"u{n}"]["n"] == n

for _ in range(2):
    with velocity.open(directory, storage_mode=mode, **cache) as db:
        users = db["users"]
        readers = [threading.Thread(target=read, args=(seed,)) for seed in range(8)]
        for reader in readers: reader.start()
        users.create_index("n")
        users.put_many((f"u{n}", {"n": n}) for n in range(0, count, 2))
        db.compact()
        for reader in readers: reader.join()
        assert users.find({"n": {"$lt": 100}}).total == 100
        assert sum(document["n"] for document in users.values()) == sum(range(count))
print("served", end="")
"""


def run_with_limit(files, code, *arguments):
    """Use a new interpreter: a fork would inherit the descriptors of earlier tests."""
    command = ["bash", "-c", f'ulimit -n {files}; exec "$0" -c "$@"', sys.executable, code]
    done = subprocess.run(
        [*command, *map(str, arguments)], capture_output=True, text=True, timeout=DEADLINE
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["persistent", "memory-first"])
@pytest.mark.parametrize("files", [60, 256])
def test_many_segments_work_with_few_descriptors(tmp_path, mode, files):
    assert run_with_limit(files, SERVE, tmp_path / "data", mode, COUNT) == "served"
    assert velocity.verify(tmp_path / "data").ok


def fill(db):
    users = db.create_collection("users")
    for start in range(0, COUNT, 10):
        users.put_many(
            (f"u{n}", {"n": n, "noise": "x" * (n % 400)}) for n in range(start, start + 10)
        )
    return contents(users)


def test_reader_continues_when_the_owner_removes_segments(persistent, small_segments):
    fill(persistent.open())
    persistent.close()
    with velocity.open(
        persistent.path, storage_mode="persistent", cache_size=0.1, read_only=True
    ) as reader:
        before = {path.name for path in persistent.path.glob("*.seg")}
        with persistent.open() as db:
            db["users"].put_many((f"u{n}", {"n": -n}) for n in range(COUNT))
            db.compact()
            expected = contents(db["users"])
        assert not before & {path.name for path in persistent.path.glob("*.seg")}
        reader.refresh()
        assert contents(reader["users"]) == expected


READ_DELETED = """
import pathlib, sys
import pytest, velocity
sys.path.insert(0, sys.argv[2])
from support.store import contents

directory = pathlib.Path(sys.argv[1])
with velocity.open(directory, storage_mode="persistent", cache_size=0.1, read_only=True) as db:
    kept = {path: path.read_bytes() for path in directory.glob("*.seg")}
    for path in kept:
        path.unlink()
    with pytest.raises(velocity.StorageError, match="was removed .* Reopen the database") as caught:
        contents(db["users"])
    assert any(str(path) in str(caught.value) for path in kept)
    for path, data in kept.items():
        path.write_bytes(data)
    print(len(contents(db["users"])))
"""


def test_error_names_the_deleted_segment(persistent, small_segments):
    fill(persistent.open())
    persistent.close()
    assert int(run_with_limit(40, READ_DELETED, persistent.path, TESTS)) == COUNT
