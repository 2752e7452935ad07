"""Fill a small file system, then check that deletes and overwrites still succeed.

test_full_disk.py runs this script in a process that has the file system to itself.
"""

import sys

import velocity
from velocity import StorageError
from velocity._core import engine

SIZE = 20_000


def fill(users, first: int) -> int:
    """Insert until the disk is full. Return the number of the first rejected document."""
    for n in range(first, first + 10_000):
        try:
            users.insert(f"u{n:05}", {"n": n, "x": bytes(SIZE)})
        except StorageError as error:
            assert "No space left" in str(error), error
            return n
    raise AssertionError("the disk never became full")


def main(directory: str, mode: str) -> None:
    engine.segment_size_set(1 << 20)
    with velocity.open(directory, storage_mode=mode) as db:
        users = db.create_collection("users")
        count = fill(users, 0)
        assert count * SIZE > 8_000_000
        for n in range(count // 2):  # deletes free space, so they must always succeed
            assert users.delete(f"u{n:05}")
        for n in range(2000):
            users.put(f"u{count - 1 - n % 50:05}", {"n": n, "x": bytes(SIZE)})
        assert fill(users, count) > count * 5 / 4
        kept = {document.id: document["n"] for document in users.scan()}
    with velocity.open(directory, storage_mode=mode) as db:
        assert {document.id: document["n"] for document in db["users"].scan()} == kept


if __name__ == "__main__":
    main(*sys.argv[1:])
