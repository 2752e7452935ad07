"""Random histories of an owner, and a reader that checks that it observes their states in order.

Each step is one atomic change, so a history is a list of states. Every read must agree with a state that is
no earlier than the one that the previous read required, and no later than the one that the owner has reached.
"""

import logging.handlers
import mmap
import random
from dataclasses import dataclass, field, replace

import velocity
from support.waiting import DEADLINE, attempts

NAMES = ("a", "b", "c")
IDS = tuple("wxyz")
WINDOWS = (4 << 10, 64 << 10)  # bytes that a reader reads at once
STEPS = {"put": 60, "delete": 6, "drop": 3, "index": 6, "evolve": 4, "compact": 2, "reopen": 1}


@dataclass(frozen=True)
class Contents:
    """One collection. Each value is the number of the step that has set it."""

    documents: dict[str, int] = field(default_factory=dict)
    index: int | None = None
    schema: int | None = None


def make_history(seed: int, length: int) -> tuple[list[tuple], list[dict[str, Contents]]]:
    """The steps (kind, collection, id, size), and the states before the first and after each."""
    rng = random.Random(seed)
    steps, states = [], [{}]
    for number in range(1, length + 1):
        state, name, id = dict(states[-1]), rng.choice(NAMES), rng.choice(IDS)
        kind = rng.choices(list(STEPS), list(STEPS.values()))[0] if name in state else "create"
        size = rng.choice(
            [
                0,
                rng.randrange(3000),
                rng.choice(WINDOWS) - rng.randrange(-16, 120),
                rng.randrange(150_000),
            ]
        )
        old = state.get(name)
        if kind == "create":
            state[name] = Contents()
        elif kind == "drop":
            del state[name]
        elif kind == "put":
            state[name] = replace(old, documents=old.documents | {id: number})
        elif kind == "delete":
            state[name] = replace(
                old, documents={key: n for key, n in old.documents.items() if key != id}
            )
        elif kind == "index":
            kind = "drop_index" if old.index else "create_index"
            state[name] = replace(old, index=None if old.index else number)
        elif kind == "evolve":
            state[name] = replace(old, schema=number)
        steps.append((kind, name, id, size))
        states.append(state)
    return steps, states


def run_step(db, number: int, kind: str, name: str, id: str, size: int) -> None:
    if kind == "create":
        db.create_collection(name)
    elif kind == "drop":
        db.drop_collection(name)
    elif kind == "put":
        db[name].put(id, {"step": number, "padding": bytes(size)})
    elif kind == "delete":
        db[name].delete(id)
    elif kind == "create_index":
        db[name].create_index(f"f{number}", name="index")
    elif kind == "drop_index":
        db[name].drop_index("index")
    elif kind == "evolve":
        db[name].evolve(velocity.Schema(name).add_field(f"f{number}", velocity.FieldType.INT))
    elif kind == "compact":
        db.compact()


def progress(path) -> memoryview:
    """One shared integer: the number of steps that the owner has completed."""
    with open(path, "r+b") as file:
        return memoryview(mmap.mmap(file.fileno(), 8)).cast("Q")


class Checker:
    def __init__(self, db, states: list[dict[str, Contents]], completed: memoryview) -> None:
        self.db, self.states, self.completed = db, states, completed
        self.earliest, self.reason = 0, "the start"

    def require(self, what: str, found: object, expected) -> None:
        """Advance to the first state for which expected(state) is what was found."""
        possible = range(self.earliest, min(self.completed[0] + 2, len(self.states)))
        matches = (number for number in possible if expected(self.states[number]) == found)
        number = next(matches, None)
        assert number is not None, (
            f"{what} is {found!r}, as in no state of {possible}, after {self.reason}"
        )
        self.advance(number, f"{what} was {found!r}")

    def advance(self, number: int, reason: str) -> None:
        if number > self.earliest:
            self.earliest, self.reason = number, reason

    def read(self, name: str, part: str) -> None:
        """Read a document, "index" or "schema"."""
        try:
            collection = self.db[name]
            if part == "index":
                found = next((int(index.fields[0][1:]) for index in collection.indexes), None)
            elif part == "schema":
                found = next((int(each.name[1:]) for each in collection.schema or ()), None)
            else:
                found = collection.get(part, {"step": None})["step"]
        except velocity.NotFoundError:
            self.require(f"the existence of {name}", False, lambda state: name in state)
            return

        def expected(state):
            if name not in state:
                return "absent"
            return state[name].documents.get(part) if part in IDS else getattr(state[name], part)

        self.require(f"{part} of {name}", found, expected)

    def read_all(self, rng: random.Random) -> None:
        reads = [(name, part) for name in NAMES for part in (*IDS, "index", "schema")]
        for name, part in rng.sample(reads, len(reads)):
            self.read(name, part)
            if rng.random() < 0.2:
                self.require("the list of collections", self.db.list_collections(), sorted)

    def refresh(self) -> None:
        completed = self.completed[0]
        self.db.refresh(timeout=DEADLINE)
        self.advance(completed, "refresh()")


def check_history(directory: str, progress_path: str, seed: int, length: int) -> None:
    """Read until the owner has completed the history. Some rounds begin with refresh() or a new handle."""
    rng, completed = random.Random(seed), progress(progress_path)
    warnings = logging.handlers.BufferingHandler(length)
    logging.getLogger("velocity").addHandler(warnings)
    checker = Checker(
        velocity.open(directory, read_only=True), make_history(seed, length)[1], completed
    )
    for _ in attempts(lambda: f"the owner has completed {completed[0]} steps"):
        last, choice = completed[0] == length, rng.random()
        if last or choice < 0.1:
            checker.refresh()
        elif choice < 0.11:
            checker.db.close()
            checker.advance(completed[0], "opening")
            checker.db = velocity.open(directory, read_only=True)
        checker.read_all(rng)
        if last:
            break
    health = checker.db.health()
    assert health.ok, health.checks
    failures = [
        each.getMessage() for each in warnings.buffer if "cannot apply" in each.getMessage()
    ]
    assert not failures, failures
    checker.db.close()
