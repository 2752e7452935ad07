"""The database of the growth cases on a cluster node, with one large collection."""

from contextlib import ExitStack
from pathlib import Path

import velocity
from support.container import dataset
from support.container.dataset import SMALL_SIZE, Shape
from support.growth.dataset import store_all

DOCUMENT_SIZE = 32  # bytes of the largest field
PROBED = "probed"  # the collection whose writes must not be delayed
STRONG, EVENTUAL, JOBS = "strong", "eventual", "jobs"  # which collection is large


class Dataset(dataset.Dataset):
    """`users` has `count` documents at the level `subject`, or else the queue has as many jobs."""

    def __init__(self, db: velocity.VelocityDB, files: Path, subject: str, count: int) -> None:
        self.db, self.directory, self.cleanup, self.cold = db, files, ExitStack(), False
        self.subject, self.count = subject, count
        self.size = SMALL_SIZE if subject == JOBS else count
        self.shape, self.n = Shape(self.size, DOCUMENT_SIZE), self.size // 2

    def fill(self) -> None:
        self.db.create_collection(PROBED, consistency=STRONG)
        self.db.create_collection("other").put("a", {})
        level = EVENTUAL if self.subject == EVENTUAL else STRONG
        users = self.db.create_collection("users", consistency=level)
        users.create_index("n")
        users.create_index(["group", "n"])
        store_all(users, self.shape.pairs())
        self.size = self.count if self.subject == JOBS else SMALL_SIZE
        self._fill_queue()
        self.size = SMALL_SIZE
        self._fill_locks()
