"""The database of the growth cases, with as many bytes of documents as a test asks for."""

import os
import random
import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

import velocity
from support.growth import dataset
from support.growth.dataset import id_of, user

SMALL_SIZE = 2_000  # jobs, and locks
BATCH_BYTES = 1 << 20


class Shape(NamedTuple):
    """The number of documents, and the bytes of the largest field of each."""

    count: int
    document_size: int

    def pairs(self, prefix: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
        draw = random.Random(1).randbytes
        for n in range(self.count):
            yield prefix + id_of(n), user(n) | {"data": draw(self.document_size // 2).hex()}


class Dataset(dataset.Dataset):
    """An existing directory that is opened with the default settings of a mode.

    Attributes:
        directory: For the files that cases write.
    """

    def __init__(self, root: Path, mode: str, shape: Shape) -> None:
        self.shape, self.size, self.cold = shape, shape.count, False
        self.directory, self.cleanup, self.n = root / "files", ExitStack(), shape.count // 2
        self.db = velocity.open(root / "data", storage_mode=mode)

    @property
    def all_ids(self) -> Iterator[str]:
        return map(id_of, range(self.size))

    def fill(self) -> None:
        self.db.create_collection("other").put("a", {})
        users = self.db.create_collection("users")
        users.create_index("n")
        users.create_index(["group", "n"])
        batch = []
        for pair in self.shape.pairs():
            batch.append(pair)
            if len(batch) * self.shape.document_size >= BATCH_BYTES:
                users.insert_many(batch)
                batch.clear()
        users.insert_many(batch)
        self.size = SMALL_SIZE
        self._fill_queue()
        self._fill_locks()


def create(root: Path, shape: Shape) -> None:
    data = Dataset(root, "persistent", shape)
    with data.db:
        data.fill()


def copy(source: Path, root: Path) -> None:
    """Replace `root`. The files leave the page cache, which would be charged to this process."""
    shutil.rmtree(root, ignore_errors=True)
    shutil.copytree(source, root)
    for path in filter(Path.is_file, root.rglob("*")):
        with path.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
