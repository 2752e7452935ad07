"""Flip every bit of every file of a small database, and truncate every file at every length.

`expected_outcome` classifies each offset. Either verify must report the corruption, and open must
fail or every read must be correct or raise. Or the offset is never read, and both verify and open
must behave as if the file were intact.

verify checks every bit in every test run. Open is checked for a sample, or for every bit with
--damage=all.
"""

import random
import re

import pytest

import velocity
from support.crash.files import image, segments, used_size
from support.store import Store, contents
from velocity import CorruptionError
from velocity._core import engine
from velocity._core.testing import storage

HEADER, SLOTS = 128, range(64, 96)  # a segment's header size, and its watermark slots
MANIFEST_SLOTS = range(32, 64)
LENGTH = 4  # bytes of a frame's length

RUN_FILE = "a run or the run manifest: reported, and rebuilt"
SYNCED = "reported, and reads never return wrong data"
REFUSED = "reported, and the database is not opened"
TAIL = "an unsynced frame, or the length after the last frame: truncated as a torn tail"
UNREAD = {
    "LOCK": "the lock is the flock, the text is only informational",
    "SESSIONS": "opening replaces it, and the next backup is a full one",
    "runs": "open does not need them; verify only reads them after a clean close",
    "slots": "a watermark slot with a wrong checksum is ignored, and the older one is used",
    "zeros": "preallocated log space, after a zero length",
    "prepared": "a preallocated segment: no manifest lists it and its header is all zero",
}


class IntactDirectory:
    """A copy of an intact data directory to corrupt, and the documents that it holds."""

    def __init__(self, mode, directory, acceptable, synced):
        self.mode, self.directory = mode, directory
        self.acceptable = (
            acceptable  # the last state is complete; earlier ones lack unsynced writes
        )
        (directory / "LOCK").write_bytes(b"12345\n" if synced else b"")
        (directory / "RESERVE").unlink(missing_ok=True)  # it has no contents
        self.files = {path.name: path.read_bytes() for path in sorted(directory.iterdir())}
        self.synced = synced  # name of the active segment -> its synced bytes
        self.used = {name: used_size(directory / name) for name in synced}

    def expected_outcome(self, name, place, cut=False):
        """Return the required outcome of a bit flip or a truncation at offset `place`."""
        killed = bool(self.synced)
        if name == "MANIFEST":
            return UNREAD["slots"] if place in MANIFEST_SLOTS and not cut else REFUSED
        if name in ("LOCK", "SESSIONS"):
            return UNREAD[name]
        if name == "RUNS" or name.endswith(".run"):
            return UNREAD["runs"] if killed else RUN_FILE
        if not any(self.files[name][:HEADER]):
            return UNREAD["prepared"]
        if not cut and place in SLOTS:
            return UNREAD["slots"]
        if place < HEADER or (cut and place < self.synced.get(name, len(self.files[name]))):
            return REFUSED
        if name not in self.synced:
            return SYNCED
        if place < self.synced[name]:
            return REFUSED  # open replays it
        return TAIL if place < self.used[name] + (0 if cut else LENGTH) else UNREAD["zeros"]

    def restore(self):
        for path in self.directory.iterdir():
            if path.name not in self.files:
                path.unlink()
        for name, data in self.files.items():
            (self.directory / name).write_bytes(data)

    def check(self, name, place, data, kind, opens):
        path = self.directory / name
        path.write_bytes(data)
        report = velocity.verify(self.directory)
        if kind in (RUN_FILE, SYNCED, REFUSED):
            found = [re.fullmatch(r"(.*) offset (\d+): .+", error) for error in report.errors]
            assert len(found) == 1, report.errors
            assert any(m[1] == str(path) and int(m[2]) <= place for m in found), report.errors
        else:
            assert report.ok, (kind, report.errors)
        if opens:
            self.check_opening(name, place, data, kind)
            self.restore()
        else:
            path.write_bytes(self.files[name])

    def check_opening(self, name, place, data, kind):
        store = Store(self.mode, self.directory)
        try:
            db = store.open()
        except CorruptionError as error:
            assert kind in (REFUSED, SYNCED), kind
            self.check_location(error, name, place)
            self.check_unchanged(name, data)
            return
        with db:
            assert kind != REFUSED
            if kind == SYNCED:
                self.check_reads(db, name, place)
            elif kind == TAIL:
                assert everything(db) in self.acceptable
            else:
                assert everything(db) == self.acceptable[-1]

    def check_unchanged(self, name, data):
        """A failed open writes nothing, except that it may truncate preallocated space."""
        for path in self.directory.iterdir():
            now, before = path.read_bytes(), data if path.name == name else self.files[path.name]
            if path.name in self.synced:
                before, now = (bytes(b).rstrip(b"\0") for b in (before, now))
            assert path.name == "LOCK" or now == before, f"{path.name} was changed"
        assert self.files.keys() <= {path.name for path in self.directory.iterdir()}

    def check_location(self, error, name, place):
        assert error.path == str(self.directory / name)
        assert error.offset <= place
        assert error.path in str(error)

    def check_reads(self, db, name, place):
        """Each read returns the stored document or reports the location of the corruption."""
        expected = self.acceptable[-1]
        for collection, documents in expected.items():
            for id, document in documents.items():
                try:
                    doc = db[collection].get(id)
                    assert (doc.version, doc.fields) == document
                except CorruptionError as error:
                    self.check_location(error, name, place)
            try:
                assert contents(db[collection]) == documents
            except CorruptionError as error:
                self.check_location(error, name, place)


def everything(db):
    return {name: contents(db[name]) for name in db.list_collections()}


def write_round(db, turn):
    one = db.create_collection("one") if turn == 0 else db["one"]
    one.put(f"kept{turn}", {"turn": turn, "é": [1, None, "x"]})
    one.put("replaced", {"turn": turn})
    if turn:
        one.delete(f"gone{turn - 1}")
    one.put(f"gone{turn}", {"more": True})
    one.put(f"timed{turn}", {"turn": turn}, ttl=1e6)
    one.put(f"large{turn}", {"data": "l" * 3000})


def kill(db, path, directory):
    """Make a crash image whose last frame is unsynced.

    Retry if the flusher synced it first or the segment rolled.
    """

    def newest():
        return max(s for s in segments(path) if any(s.read_bytes()[:HEADER]))

    while True:
        active = newest()
        synced, before = used_size(active), everything(db)
        db["one"].put("promised by no sync", {"data": "end"})
        image(path, directory)
        header = storage.read_header((directory / active.name).read_bytes())
        manifest = storage.manifest_load(directory)
        unsynced = max(header["durable_seq"], manifest["durable_seq"]) < db.stats().sequence
        if unsynced and newest() == active:
            return {active.name: synced}, [before, everything(db)]


def build(mode, path, killed):
    """Write two compacted rounds, and a third that ends with a close or a kill."""
    store, directory = Store(mode, path), path.parent / "damaged"
    for turn in (0, 1):
        with store.open() as db:
            write_round(db, turn)
            if turn:
                db.compact()
    db = store.open(flush_interval=3600)
    write_round(db, 2)
    db.flush()
    synced, acceptable = {}, [everything(db)]
    if killed:
        synced, acceptable = kill(db, path, directory)
    store.close()
    if not killed:
        image(path, directory)
    return IntactDirectory(mode, directory, acceptable, synced)


@pytest.fixture(params=["closed", "killed"])
def sound(request, small_segments, tmp_path, unbounded_or_bounded):
    engine.segment_size_set(65536)  # space for the puts of `kill`
    return build(unbounded_or_bounded, tmp_path / "data", request.param == "killed")


@pytest.fixture(params=["memory-first", "persistent"])
def unbounded_or_bounded(request):
    return request.param


def is_structure(name, place):
    return name in ("MANIFEST", "RUNS", "LOCK") or (name.endswith(".seg") and place < HEADER)


def step_of(sound, name, place, options):
    """Return n such that one in n offsets is corrupted in this part of the file."""
    if options.all_damage or is_structure(name, place):
        return 1
    return 400 if sound.expected_outcome(name, place) == UNREAD["zeros"] else 16


def places(sound, options, chance):
    """Yield the sampled offsets of every file."""
    for name, data in sound.files.items():
        for place in range(len(data)):
            if chance.randrange(step_of(sound, name, place, options)) == 0:
                yield name, data, place


def test_fixture_has_every_kind_of_file(sound):
    names = set(sound.files)
    assert sum(name.endswith(".seg") for name in names) >= 2
    assert "MANIFEST" in names
    if not sound.synced:
        assert "RUNS" in names
        assert any(name.endswith(".run") for name in names)
    sound.check("MANIFEST", 0, sound.files["MANIFEST"], "nothing was done to it", True)


@pytest.mark.slow
@pytest.mark.timeout(0)  # takes minutes with --damage=all
def test_every_bit_flip_is_detected_or_harmless(sound, crash_options):
    chance = random.Random(f"bits {crash_options.seed}")
    for name, data, place in places(sound, crash_options, chance):
        some = chance.randrange(8)
        for bit in range(8) if crash_options.all_damage or is_structure(name, place) else [some]:
            damaged = bytearray(data)
            damaged[place] ^= 1 << bit
            kind = sound.expected_outcome(name, place)
            opens = crash_options.all_damage or bit == some
            sound.check(name, place, damaged, kind, opens)


@pytest.mark.slow
@pytest.mark.timeout(0)
def test_every_truncation_is_detected_or_harmless(sound, crash_options):
    chance = random.Random(f"lengths {crash_options.seed}")
    for name, data, size in places(sound, crash_options, chance):
        sound.check(name, size, data[:size], sound.expected_outcome(name, size, cut=True), True)


@pytest.mark.slow
@pytest.mark.parametrize("killed", [False, True], ids=["closed", "killed"])
def test_bit_flips_in_a_large_database(killed, unbounded_or_bounded, crash_options, tmp_path):
    """Flip bits at random offsets in a database of 20,000 documents."""
    store, directory = Store(unbounded_or_bounded, tmp_path / "data"), tmp_path / "damaged"
    db = store.open(flush_interval=3600)
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": n, "text": "x" * (n % 50)}) for n in range(20_000))
    users.delete_many([f"u{n}" for n in range(0, 20_000, 5)])
    db.flush()
    expected = everything(db)
    if not killed:
        db.close()
    image(store.path, directory)
    store.close()
    synced = {s.name: used_size(s) for s in segments(directory) if killed and used_size(s)}
    sound = IntactDirectory(store.mode, directory, [expected], synced)
    chance = random.Random(f"large {crash_options.seed}")
    names = [name for name, data in sound.files.items() if any(data)]
    for _ in range(300 if crash_options.all_damage else 20):
        name = chance.choice(names)
        data = bytearray(sound.files[name])
        place, bit = chance.randrange(sound.used.get(name, len(data))), chance.randrange(8)
        data[place] ^= 1 << bit
        sound.check(name, place, data, sound.expected_outcome(name, place), True)
