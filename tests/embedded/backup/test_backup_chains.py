"""Random histories: every chain of backups restores to the state at its time."""

import random
import shutil

import pytest

import velocity
from support.backends import DURABLE
from support.crash.files import image
from velocity._core import engine

NAMES = ["a", "b", "c", "d"]
IDS = [
    *map(str, range(40)),
    *(f"id{n:04}" for n in range(20)),
    *(f"{'long-' * 5}{n}" for n in range(20)),
]
HOUR = 3600


def state(db):
    return {name: {d.id: d.fields for d in db[name].scan()} for name in db}


class History:
    """A database, a model of its documents, and the backups made of it."""

    def __init__(self, directory, seed):
        self.directory, self.random = directory, random.Random(seed)
        self.path = directory / "data"
        self.model = {}  # collection -> id -> (fields, the hour at which it expires or None)
        self.hour = 0
        self.backups = []  # (file, model)
        self.saved = None  # the model of the directory's copy
        self.diverged = False  # the copy was put back after the last backup
        self.open()

    def open(self):
        self.db = velocity.open(self.path, storage_mode=self.random.choice(DURABLE))

    def snapshot(self):
        return {name: dict(documents) for name, documents in self.model.items()}

    def visible(self, model):
        return {
            name: {
                id: fields
                for id, (fields, ends) in documents.items()
                if ends is None or ends > self.hour
            }
            for name, documents in model.items()
        }

    def choose(self):
        name = self.random.choice(NAMES)
        self.model.setdefault(name, {})
        ids = self.random.sample(IDS, self.random.choice([1, 10, len(IDS)]))
        return self.db.create_collection(name, if_not_exists=True), self.model[name], ids

    def fields(self):
        return {
            f"field{self.random.randrange(200)}": self.random.randbytes(
                self.random.choice([1, 300])
            )
        }

    def put(self):
        collection, documents, ids = self.choose()
        batch = {id: self.fields() for id in ids}
        collection.put_many(batch.items())
        documents.update((id, (fields, None)) for id, fields in batch.items())

    def put_expiring(self):
        collection, documents, ids = self.choose()
        for id in ids[:10]:
            documents[id] = self.fields(), self.hour + 1
            collection.put(id, documents[id][0], ttl=HOUR / 2)

    def rejected_write(self):
        """The write assigns a name number to a field name that never reaches the log."""
        for name, documents in self.visible(self.model).items():
            for id in list(documents)[:1]:
                with pytest.raises(velocity.VelocityError):
                    self.db[name].insert(id, self.fields())

    def delete(self):
        collection, documents, ids = self.choose()
        collection.delete_many(ids)
        for id in ids:
            documents.pop(id, None)

    def drop(self):
        name = self.choose()[0].name
        self.db.drop_collection(name)
        del self.model[name]

    def expire(self):
        self.hour += 1
        engine.clock_shift(self.hour * HOUR)

    def compact(self):
        self.db.compact()

    def reopen(self):
        self.db.close()
        self.open()

    def crash(self):
        self.replace_by(image(self.path, self.directory / "crashed"))

    def copy(self):
        image(self.path, self.directory / "copy")
        self.saved = self.snapshot()

    def put_copy_back(self):
        if self.saved is not None:
            self.model, self.saved, self.diverged = self.saved, None, True
            self.replace_by(self.directory / "copy")

    def replace_by(self, copy):
        self.db.close()
        shutil.rmtree(self.path)
        copy.rename(self.path)
        self.open()

    def backup(self):
        file = self.directory / f"{len(self.backups)}.vdb"
        since = self.backups[-1][0] if self.backups else None
        report = self.db.backup(file, since=since)
        assert not report.full or since is None or self.diverged
        self.backups.append((file, self.snapshot()))
        self.diverged = False

    def run(self, steps):
        weights = {
            self.put: 8, self.put_expiring: 2, self.rejected_write: 2, self.delete: 5, self.drop: 1,
            self.expire: 1, self.compact: 3, self.reopen: 1, self.crash: 1, self.copy: 1,
            self.put_copy_back: 1, self.backup: 4,
        }  # fmt: skip
        for step in self.random.choices(list(weights), list(weights.values()), k=steps):
            step()
        self.backup()
        assert state(self.db) == self.visible(self.model)


@pytest.mark.parametrize("seed", range(8), indirect=True)
def test_every_chain_restores_to_the_state_at_its_time(tmp_path, seed):
    engine.segment_size_set(1 << 16)
    history = History(tmp_path, seed)
    try:
        history.run(70)
        chain = []
        for file, model in history.backups:
            chain.append(file)
            velocity.restore(chain, tmp_path / "restored")
            with velocity.open(tmp_path / "restored") as db:
                assert state(db) == history.visible(model), file.name
            shutil.rmtree(tmp_path / "restored")
    finally:
        history.db.close()
        engine.clock_shift(0)
        engine.segment_size_set(0)
