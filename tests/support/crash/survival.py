"""Checks a directory after a crash: it must open, hold a past state, verify and accept writes."""

import random
import shutil
from collections.abc import Sequence
from pathlib import Path

import velocity
from support.backends import DURABLE
from support.crash.claims import check_claims
from support.crash.disk import UNCHANGING, Disk, synced, watched, write_files
from support.crash.indexes import MADE, check_indexes, check_refused
from support.crash.power_loss import power_loss
from support.crash.run import Run, State, differences, find
from support.store import contents

NESTED = 0.15  # fraction of crash states whose recovery is interrupted by another power loss
KILLED = 0.1  # fraction of crash states left by a kill, which loses no written data
ABSENT = "cannot open the file: No such file or directory"
REBUILT = f"ok: indexes were rebuilt: {ABSENT}"
AFTER = "written after the crash"


def check_points(run: Run, where: str) -> None:
    """Assert that at no point of a run a file claims more durable data than there is."""
    for number, point in enumerate(run.points):
        try:
            check_claims(point.image)
        except AssertionError as error:
            raise AssertionError(f"{where}, point {number} ({point.label}): {error}") from error


def crash_and_check(
    run: Run, root: Path, chance: random.Random, where: str, may_rebuild: bool = False
) -> None:
    """Generate one crash state of a run and check it. With `may_rebuild`, runs may be missing."""
    numbers = range(len(run.points))
    if chance.random() < 0.3:  # prefer points at which the order of directory changes matters
        numbers = [n for n in numbers if len(run.points[n].image.pending) > 1] or numbers
    number = chance.choice(numbers)
    point = run.points[number]
    if chance.random() < KILLED:
        files, how, allowed = point.image.files(), "killed", point.states[point.killed :]
    else:
        (files, how), allowed = power_loss(point.image, chance), point.states
    label = f"{where}, point {number} ({point.label}), {how}"
    try:
        depth = 1 if chance.random() < NESTED else 0
        check(files, allowed, point.indexes, root, chance, depth, may_rebuild)
    except (AssertionError, velocity.VelocityError) as error:
        raise AssertionError(f"{label}: {type(error).__name__}: {error}") from error


def check(
    files: dict[str, bytes],
    allowed: Sequence[State],
    indexes: frozenset[tuple[str, str]],
    root: Path,
    chance: random.Random,
    depth: int,
    may_rebuild: bool,
) -> None:
    """Assert that the directory opens in a durable mode with an allowed state, and stays usable."""
    directory = root / "crashed"
    shutil.rmtree(directory, ignore_errors=True)
    write_files(directory, files)
    if "MANIFEST" in files:
        report = velocity.verify(directory)
        only_runs_missing = all(
            error.endswith(f".run offset 0: {ABSENT}") for error in report.errors
        )
        assert report.ok or (may_rebuild and only_runs_missing), report.errors
    if depth:
        _check_interrupted(directory, files, allowed, indexes, root, chance, depth, may_rebuild)
        return
    with _open(directory, chance) as db:
        state = allowed[find(_contents(db), allowed)]
        check_indexes(db, indexes)
        check_refused(db)
        checks = db.health().checks
        remarks = [text for text in checks.values() if text != "ok" and "torn tail" not in text]
        assert remarks == [] or (may_rebuild and remarks == [REBUILT]), checks
        name = min(state, default=MADE)
        state = _after(state, name)
        _write(db, state, name)
    report = velocity.verify(directory)
    assert report.ok, report.errors
    _check_files(directory)
    with _open(directory, chance) as db:
        found = _contents(db)
        assert found == state, differences(found, state)
        check_indexes(db, indexes)
        assert db.health().ok, db.health().checks


def _check_interrupted(
    directory, files, allowed, indexes, root, chance, depth, may_rebuild
) -> None:
    """Lose power during open, a write or close. A state that was once visible must survive."""
    disk = Disk(directory, synced(files))
    states, least, points = list(allowed), 0, []

    def record() -> None:
        points.append((disk.image(), least, len(states)))

    disk.on_call = lambda point, name, done: point in UNCHANGING or record()
    with watched(disk):
        db = _open(directory, chance)
        states.append(allowed[find(_contents(db), allowed)])
        least = len(states) - 1
        record()
        name = min(states[-1], default=MADE)
        states.append({name: {}} | states[-1])
        states.append(_after(states[-1], name))
        _write(db, states[-1], name)
        record()
        db.flush()
        least = len(states) - 1
        record()
        if chance.random() < 0.5:
            db.compact()
        db.close()
    image, least, most = chance.choice(points)
    left, how = power_loss(image, chance)
    try:
        check(left, states[least:most], indexes, root, chance, depth - 1, may_rebuild)
    except (AssertionError, velocity.VelocityError) as error:
        raise AssertionError(
            f"interrupted again, {how}: {type(error).__name__}: {error}"
        ) from error


def _open(directory: Path, chance: random.Random) -> velocity.VelocityDB:
    mode = chance.choice(DURABLE)
    return velocity.open(directory, storage_mode=mode, flush_interval=3600)


def _contents(db: velocity.VelocityDB) -> State:
    return {name: contents(db[name]) for name in db.list_collections()}


def _after(state: State, name: str) -> State:
    """Return the state after one more write to this collection."""
    documents = state.get(name, {})
    version = documents.get("id0", (0,))[0] + 1
    return state | {name: documents | {"id0": (version, {"step": AFTER, AFTER: len(documents)})}}


def _write(db: velocity.VelocityDB, state: State, name: str) -> None:
    """Perform the write that leads to the state returned by _after."""
    version, fields = state[name]["id0"]
    assert db.create_collection(name, if_not_exists=True).put("id0", fields) == version


def _check_files(directory: Path) -> None:
    """Assert that no stray file is left after the directory was opened."""
    known = {"LOCK", "MANIFEST", "RESERVE", "RUNS", "SESSIONS"}
    names = {path.name for path in directory.iterdir()} - known
    others = {name for name in names if not name.endswith((".seg", ".run"))}
    assert not others, f"left over: {sorted(others)}"
