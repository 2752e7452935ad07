"""A random workload on a watched disk: writes, flushes, compaction, DDL, expiry and reopening.

A run is generated from a seed. `states` has the expected contents after each step. `points` are the
instants at which the power may fail, each with the steps that must and may have survived.
"""

import random
import threading
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import velocity
from support.backends import DURABLE
from support.crash.disk import UNCHANGING, Disk, Image, watched, write_files
from support.crash.history import perform
from support.crash.indexes import LATE, OF_SCHEMA, SCHEMA, check_indexes, key_of
from support.models.collection import Model
from support.store import contents
from support.waiting import eventually

State = dict[str, dict[str, tuple[int, dict]]]  # collection -> id -> (version, fields)

# Deletes and overwrites are frequent, so that recovery has to handle garbage and tombstones.
STEPS = {
    "write": 60, "flush": 5, "compact": 5, "create": 3, "drop": 2, "expire": 3, "reopen": 3, "kill": 2, "index": 3,
}  # fmt: skip
SIZES = (0, 9, 90, 400, 900, 4000)  # bytes of data in a document; segments have 16 KiB
IDS = 25
INTERLEAVED = 0.3  # probability of a write at each point of a compaction that allows one


@dataclass(frozen=True)
class Point:
    """The disk at one instant.

    A power loss leaves one of `states`, and a kill one of `states[killed:]`.
    """

    image: Image
    states: tuple[State, ...]
    killed: int
    label: str
    # Each (collection, index) must exist if the collection does.
    indexes: frozenset[tuple[str, str]] = frozenset()


class Run:
    def __init__(
        self, root: Path, mode: str, sync: bool, seed: str, background: bool = False
    ) -> None:
        """With `background` the flusher syncs constantly, so a seed fixes the steps but not the
        points.
        """
        self._chance = random.Random(f"run {seed}")
        self._root = root
        self._directories = 0
        self.mode, self._sync = mode, sync
        self._flush_interval = 0.001 if background else 3600
        self.states: list[State] = [{}]
        self.durable = self.acknowledged = 0
        self.points: list[Point] = []
        self.indexes: set[tuple[str, str]] = set()  # acknowledged
        self.failed_calls: list[tuple[str, str, int]] = []  # as Disk.errors
        self._names = 0
        self._compacting = False
        self._output = ""  # file name of the segment that compaction writes
        self._thread = threading.get_ident()
        self._stack = ExitStack()
        self._begin_disk(None)
        self.db = self._open()

    # --- the steps ------------------------------------------------------------------------------

    def live(self, steps: int) -> None:
        """Run this many steps and close the database."""
        for name in ("one", "two"):
            self._create(name)
            self.settle()
        for _ in range(steps):
            kind = self._chance.choices(list(STEPS), STEPS.values())[0]
            if not self.states[-1]:
                kind = "create"
            getattr(self, f"step_{kind}")()
            self.settle()
        self.close()
        self.record("closed")

    def settle(self) -> None:
        """Called between two steps."""
        self.record("between steps")

    def end(self) -> None:
        """Release files and threads, also after a failure."""
        self._stack.close()
        with suppress(velocity.StorageError):
            self.db.close()

    def step_write(self) -> None:
        name = self._chance.choice(sorted(self.states[-1]))
        count = 1 if self._chance.random() < 0.8 else self._chance.randrange(2, 6)
        models = self._models()
        ops = [self._operation(models, name) for _ in range(count)]
        self._step(models, lambda: perform(self.db, ops))

    def _operation(self, models: dict[str, Model], name: str):
        model = models[name]
        id = f"id{self._chance.randrange(IDS)}"
        data = self._chance.randbytes(self._chance.choice(SIZES))
        if self._chance.random() < 0.01:
            data *= 30  # a frame larger than a segment
        fields = {**self._fields(id), f"data{self._chance.randrange(4)}": data}
        verbs = ("put", "update", "replace", "delete", "delete")
        verb = self._chance.choice(verbs if id in model.documents else ("put", "insert"))
        model.apply((verb, id, fields))
        return verb, name, id, None if verb == "delete" else fields

    def _fields(self, id: str) -> dict:
        step = len(self.states)
        return {"step": step, "key": key_of(id), "kind": step % 3}

    def step_expire(self) -> None:
        """Put a document with a very short or a very long TTL. No state has expired documents."""
        name = self._chance.choice(sorted(self.states[-1]))
        id, models = f"id{self._chance.randrange(IDS)}", self._models()
        fields = self._fields(id)
        soon = self._chance.random() < 0.7
        if soon:
            models[name].delete(id)
        else:
            models[name].put(id, fields)
        if self._step(
            models, lambda: self.db[name].put(id, fields, ttl=0.002 if soon else 1_000_000)
        ):
            eventually(lambda: not soon or id not in self.db[name], every=0.001)

    def step_flush(self) -> bool:
        done = self._attempt(self.db.flush)
        if done:
            self.durable = self.acknowledged
        return done

    def step_compact(self) -> bool:
        self._compacting, self._output = True, ""
        try:
            return self._attempt(self.db.compact)
        finally:
            self._compacting = False

    def step_create(self) -> None:
        self._names += 1
        self._create(f"more{self._names}")

    def _create(self, name: str) -> None:
        models = self._models()
        models[name] = Model()
        schema = SCHEMA if self._chance.random() < 0.7 else None
        if self._step(models, lambda: self.db.create_collection(name, schema)):
            self.durable = self.acknowledged
            if schema:
                self.indexes.add((name, OF_SCHEMA))

    def step_index(self) -> None:
        """Create an index, or drop it."""
        name = self._chance.choice(sorted(self.states[-1]))
        index = self._chance.choice(list(LATE))
        if (name, index) in self.indexes:
            self.indexes.remove((name, index))
            self._attempt(lambda: self.db[name].drop_index(index))
        elif self._attempt(lambda: self.db[name].create_index(**LATE[index], name=index)):
            self.indexes.add((name, index))

    def step_drop(self) -> None:
        if len(self.states[-1]) < 3:
            return
        models = self._models()
        name = self._chance.choice(sorted(models))
        del models[name]
        if self._step(models, lambda: self.db.drop_collection(name)):
            self.durable = self.acknowledged

    def step_reopen(self) -> None:
        self.close()
        if self._chance.random() < 0.3:
            self.mode = self._chance.choice(DURABLE)
        self.reopen()

    def close(self) -> None:
        if self._attempt(self.db.close):
            self.durable = self.acknowledged

    def step_kill(self) -> None:
        """Simulate SIGKILL: a new engine opens the files as the operating system has them."""
        killed = self.db
        self._stack.close()
        with suppress(velocity.StorageError):
            killed.close()
        self._begin_disk(self._disk.image())
        self.reopen(self.acknowledged)

    def reopen(self, least: int | None = None) -> None:
        """Reopen the database. Its recovered contents become the expected, durable state."""
        self.db = self._open()
        least = self.durable if least is None else least
        at = least + find(self.contents(), self.states[least:])
        del self.states[at + 1 :]
        self.durable = self.acknowledged = at

    # --- how a step is made ---------------------------------------------------------------------

    def contents(self) -> State:
        found = {name: contents(self.db[name]) for name in self.db.list_collections()}
        check_indexes(self.db, self.indexes)
        return found

    def _models(self) -> dict[str, Model]:
        models = {name: Model() for name in self.states[-1]}
        for name, documents in self.states[-1].items():
            models[name].documents = dict(documents)
        return models

    def _step(self, models: dict[str, Model], call) -> bool:
        """Run a step whose expected result is `models`. Return whether it succeeded."""
        self.states.append({name: dict(model.documents) for name, model in models.items()})
        if not self._attempt(call):
            return False
        self.acknowledged = len(self.states) - 1
        if self._sync:
            self.durable = self.acknowledged
        return True

    def _attempt(self, call) -> bool:
        call()
        return True

    def _open(self) -> velocity.VelocityDB:
        return velocity.open(
            self._disk.directory,
            storage_mode=self.mode,
            **{} if self.mode == "memory-first" else {"cache_size": 1},
            sync_writes=self._sync,
            flush_interval=self._flush_interval,
        )

    # --- the disk -------------------------------------------------------------------------------

    def _begin_disk(self, image: Image | None) -> None:
        self._directories += 1
        directory = self._root / f"d{self._directories}"
        write_files(directory, image.files() if image else {})
        self._disk = Disk(directory, image)
        self._disk.errors = self.failed_calls
        self._disk.on_call = self._called
        self._stack.enter_context(watched(self._disk))

    def _called(self, point: str, name: str, done: bool) -> None:
        if point not in UNCHANGING:
            self.record(f"{point} {name} {'done' if done else 'begun'}")
        if self._compacting and threading.get_ident() == self._thread:
            self._interleave(point, name, done)

    def _interleave(self, point: str, name: str, done: bool) -> None:
        """Write during a compaction: when it reads a segment, and at each call on its output file.

        At these points it holds no lock that a write needs, unlike when it reads runs.
        """
        if not self._output and point == "open" and done and name.endswith(".seg"):
            self._output = name
        if (point == "read" and name.endswith(".seg")) or name == self._output:
            self._compacting = False  # prevents recursion from the write's own file operations
            if self._chance.random() < INTERLEAVED:
                self.step_write()
            self._compacting = True

    def record(self, label: str) -> None:
        # In this order, concurrent work of a background thread can only weaken the claim.
        durable, least = self.durable, self.acknowledged
        image = self._disk.image()
        states, indexes = tuple(self.states[durable:]), frozenset(self.indexes)
        point = Point(image, states, least - durable, label, indexes)
        if not self.points or point.image != self.points[-1].image:
            self.points.append(point)


def find(found: State, states: Sequence[State]) -> int:
    """Return the index of the latest state that equals `found`."""
    for at in reversed(range(len(states))):
        if states[at] == found:
            return at
    raise AssertionError(
        f"the contents match none of {len(states)} states; "
        f"differences from the first: {differences(found, states[0])}, from the last: {differences(found, states[-1])}"
    )


def differences(found: State, wanted: State) -> list[str]:
    """Describe the first few differences between two states."""
    places = []
    for name in sorted(found.keys() | wanted.keys()):
        have, want = found.get(name), wanted.get(name)
        if have is None or want is None:
            places.append(f"{name}: {'unexpected' if want is None else 'missing'}")
            continue
        for id in sorted(have.keys() | want.keys()):
            if have.get(id) != want.get(id):
                pair = [
                    entry and (entry[0], entry[1].get("step"))
                    for entry in (have.get(id), want.get(id))
                ]
                places.append(f"{name}/{id}: (version, step) is {pair[0]}, not {pair[1]}")
    return places[:5]
