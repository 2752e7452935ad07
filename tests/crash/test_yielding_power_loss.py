"""Power loss at any file operation of a history in which small writes interleave with a large batch.

The recovered state is a prefix of the commits in log order, and includes all durable ones.
"""

import random
import shutil
import threading

import pytest

import velocity
from support.crash.claims import check_claims
from support.crash.disk import UNCHANGING, engine_watcher, write_files
from support.crash.interleaved import COMMITTED, History, create
from support.crash.power_loss import power_loss
from support.store import Store
from support.suspension import without_waiting
from velocity._core import engine


class Recording:
    """Runs a history on a watched disk, and keeps an image of it at each file operation."""

    def __init__(self, disk, db, history: History, sync: bool) -> None:
        self._disk, self._db, self._history, self._sync = disk, db, history, sync
        self._thread = threading.current_thread()
        self._errors = []
        self.states = [(False, 0)]  # in log order
        self.durable = 0  # the position in `states` of the last one that must survive
        self.points = []  # (durable, image)
        self.places = []  # where small writes have interleaved

    def run(self) -> None:
        """Write the large batch, with small writes in each of its phases and after it."""
        watch_files = engine_watcher[0]

        def watch(point, path, *rest):
            if point == "batch":
                self._interleave(path)
            else:
                watch_files(point, path, *rest)

        self._disk.on_call = self._called
        engine.file_watch(watch, "batch", True)
        engine.yield_interval_set(7)
        try:
            self._history.write_large(self._db)
        finally:
            engine.yield_interval_set(0)
        if self._errors:
            raise self._errors[0]
        self._write(flushes=False)
        self._disk.on_call = lambda *_: None

    def _called(self, point: str, _name: str, done: bool) -> None:
        if point not in UNCHANGING:
            self._record()
        is_preparing = self._history.phase == "prepare" and self.places[-1:] == ["blocks"]
        if is_preparing and point == "write" and threading.current_thread() is self._thread:
            self._interleave("prepare")

    def _record(self) -> None:
        self.points.append((self.durable, self._disk.image()))

    def _interleave(self, place: str) -> None:
        if place in self.places or self._errors:
            return
        self.places.append(place)
        if place in COMMITTED and not self.states[-1][0]:
            self.states.append((True, self._history.steps))
        try:
            self._write(flushes=len(self.places) % 2 == 0 or place == "publish")
            self._write(flushes=False)
        except BaseException as error:  # the engine would only print it
            self._errors.append(error)

    def _write(self, flushes: bool) -> None:
        self._history.write_small(self._db)
        self.states.append((self.states[-1][0], self._history.steps))
        self._record()
        if flushes and not self._sync:
            without_waiting(self._db.flush)
        if flushes or self._sync:
            self.durable = len(self.states) - 1
            self._record()


# The segment size, and the arguments of History.
HISTORIES = {
    "many segments": (16384, {"small_padding": 3000}),
    "jobs": (16384, {"phase": "notes", "small_padding": 3000}),
    "prepared active segment": (0, {"phase": "prepare"}),
    "prepared next segment": (1 << 20, {"phase": "prepare"}),
}


@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
@pytest.mark.parametrize(
    ("kind", "losses"),
    [
        ("many segments", 15),
        *(pytest.param(kind, 80, marks=pytest.mark.slow) for kind in HISTORIES),
    ],
)
@pytest.mark.parametrize("seed", [1], indirect=True)
def test_power_loss_leaves_a_prefix(disk, durable_mode, tmp_path, seed, kind, losses, sync):
    segment_size, arguments = HISTORIES[kind]
    history, chance = History(**arguments), random.Random(seed)
    engine.segment_size_set(segment_size)
    try:
        with Store(durable_mode, disk.directory).open(sync_writes=sync, flush_interval=3600) as db:
            create(db)
            recording = Recording(disk, db, history, sync)
            recording.run()
    finally:
        engine.segment_size_set(0)
    assert {"plan", "blocks", "publish", history.phase or "plan"} <= set(recording.places)
    # The images without repetitions, such as those of a series of zero-filling writes.
    points = [
        p for p, q in zip(recording.points, [*recording.points[1:], None], strict=True) if p != q
    ]
    for _, image in points:
        check_claims(image)
    store = Store(durable_mode, tmp_path / "after")
    for loss in range(losses):
        durable, image = points[(len(points) - 1) * loss // (losses - 1)]
        files, fate = power_loss(image, chance)
        write_files(store.path, files)
        assert (report := velocity.verify(store.path)).ok, (loss, fate, report)
        with store.open() as db:
            assert history.state(db) in recording.states[durable:], (loss, fate)
        shutil.rmtree(store.path)
