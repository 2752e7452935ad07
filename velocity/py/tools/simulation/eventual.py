"""Fault injection for eventual collections, using the real engine, merger and outbox.

A crashed node restarts either with all its data or with the data of its last sync. At the end,
every member must have the newest write of every document.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

from velocity._core.engine import set_fixed_time
from velocity.py.cluster.raft.log import LogEntry
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.chunks import merge_arguments
from velocity.py.cluster.state.clocks import ALL_NODES, clock_of, is_rewrite, origin_of
from velocity.py.cluster.state.eventual import EventualConfig, EventualDatabase
from velocity.py.cluster.state.eventual_snapshot import Record, install, records_of
from velocity.py.cluster.state.last_write_wins import WATERMARK, Merger, write_row
from velocity.py.cluster.state.outbox import Outbox, Payload
from velocity.py.records.enums import StorageMode
from velocity.py.tools.simulation.disks import InvariantViolation, SnapshotChunks, Step
from velocity.py.tools.simulation.site import SimulatedNode
from velocity.py.tools.simulation.world import World
from velocity.py.wire.values import decode_value, encoded

NAME, IDS = "documents", 12
LAYOUT = {NAME: (1, b"")}
EPOCH = 1_800_000_000  # start of a simulation, in seconds since 1970


class Image(NamedTuple):
    """The contents of an engine, including stamps."""

    rows: list[tuple[int, str, str, Any]]  # stamp, collection, id, and the tail of `write_row`
    local_writes: int  # the number of writes that the node had made


class SimulatedMerger(Merger):
    """A Merger that uses the clock of a simulated node."""

    now: Callable[[], int]

    @contextmanager
    def stamps_after(self, clock: int) -> Iterator[None]:
        set_fixed_time(max(self.now(), clock + 1))
        try:
            yield
        finally:
            set_fixed_time(self.now())


class EventualStateMachine:
    """The state machine of a simulated node."""

    is_discarded = False

    def __init__(self, members: Members, start: int, step: Step, applied: Callable[..., None]):
        self.initial, self.step, self.on_applied = (members, start), step, applied
        self.installed = 0
        # The (id, clock, value) of each client write on this node.
        self.local_writes: list[tuple[str, int, Any]] = []
        self.now: Callable[[], int]

    def begin(self, name: str, now: Callable[[], int]) -> None:
        self.name, self.now = name, now
        self._open(Image([], 0))
        self.merger.members, start = self.initial
        self.merger.applied = start, 0
        self.merger.store()
        self.sync()

    def _open(self, image: Image) -> None:
        """Open an engine with the contents of `image`."""
        self.db = database(self.name, image)
        vars(self.db)["flush"] = self.sync
        self.local_writes = self.local_writes[: image.local_writes]
        set_fixed_time(self.now())
        self.restart()

    def restart(self) -> None:
        """Restart the process without losing any data."""
        self.merger = SimulatedMerger(self.db, self.name)
        self.merger.now = self.now
        self.outbox = Outbox(self.merger, lambda: self.now() / 1e9)

    def image(self) -> Image:
        engine = self.db.engine
        rows = [
            (each._stamp, name, each.id, tuple(write_row(each, 0, "")[3:]))
            for name in engine.list_collections()
            for each in self.db.documents(name).scan()
        ]
        return Image(sorted(rows, key=lambda row: row[:3]), len(self.local_writes))

    # --- client operations ---

    def write(self, id: str, value: Any) -> None:
        """Write a document, or delete it if `value` is None."""
        documents = self.db.documents(NAME)
        if value is None:
            documents.delete(id)
        else:
            documents.put(id, {"value": value})
        found, record = documents.get(id), self.db.clock_records(NAME).get(id)
        if (None if found is None else found["value"]) != value:
            raise InvariantViolation(f"{self.name} cannot read its own latest write of {id}")
        self.local_writes.append((id, clock_of(found, record, self.name)[0], value))

    def rewrite(self, id: str, default: int) -> None:
        """Change a document as maintenance does, which must affect no `value` on any node."""
        self.db.documents(NAME)._backfill(id, {}, {"default": default})

    def defaults(self) -> dict[str, int | None]:
        """Return the field that `rewrite` sets, for each document."""
        return {each.id: each.get("default") for each in self.db.documents(NAME).scan()}

    def values(self) -> dict[str, tuple[int, Any]]:
        """Return the version and value of each document."""
        return {each.id: (each.version, each["value"]) for each in self.db.documents(NAME).scan()}

    # --- storage ---

    def sync(self) -> None:
        self.step()
        self.disk = self.image()

    def crash(self, lost: bool) -> None:
        """Crash and restart. If `lost` is true, unsynced writes are lost."""
        if lost:
            self._open(self.disk)
        else:
            self.disk = self.image()  # recovery syncs the log, which Raft's compaction relies on
            self.restart()

    # --- the StateMachine interface ---

    @property
    def applied(self) -> tuple[int, int]:
        return self.merger.applied

    @property
    def members(self) -> Members:
        return self.merger.members

    def apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        if index != self.applied[0] + 1:
            raise InvariantViolation(f"entry {index} was applied right after {self.applied[0]}")
        self.step()
        node, payload = unpacked(data)
        if node in members.all:
            self.merger.merge(node, *payload)
        self.merger.applied, self.merger.members = (index, term), members
        if node in members.all:
            self.merger.store()
        self.on_applied(index, term, data, members, None)

    def is_quick(self, data: bytes | None) -> bool:
        return data is None

    def checksum_at(self, index: int) -> None:
        """Not used: eventual collections differ while writes are on their way."""

    def last_entry_for(self, document: Any, rows: Sequence[LogEntry]) -> None:
        """Not used: eventual reads are local."""

    def flush(self) -> None:
        self.merger.store()
        self.sync()

    def snapshot(self) -> SnapshotChunks:
        self.flush()
        return SnapshotChunks(self.applied, [*records_of(self.db)])

    def snapshot_sink(self) -> list[Record]:
        return []

    def close_sink(self, sink: list[Record]) -> None:
        """Do nothing: the chunks are in memory."""

    def install_snapshot(self, chunks: list[Record]) -> None:
        self.step()
        install(self.merger, chunks)
        set_fixed_time(self.now())
        self.sync()
        self.installed += 1


def database(name: str, image: Image) -> EventualDatabase:
    """Create an engine with the contents of `image`, including its stamps."""
    set_fixed_time(1)
    db = EventualDatabase(EventualConfig(storage_mode=StorageMode.MEMORY_ONLY), name)
    db.arrange(LAYOUT)
    for stamp, collection, id, (version, created, expiry, fields) in image.rows:
        set_fixed_time(stamp)
        fields = {"places": {}} if id == WATERMARK else fields  # sequences restart
        about: Any = version, created, expiry
        db.engine.apply([("merge", db.documents(collection), id, fields, about, None)])
    return db


def unpacked(data: bytes | None) -> tuple[str, Payload]:
    if data is None:
        return "", (0, [])
    node, watermark, groups = merge_arguments(data)
    return node, (watermark, groups)


class EventualNode(SimulatedNode):
    machine_type: Any = EventualStateMachine
    machine: Any

    def __init__(self, world: Any, name: str, members: Members, start: int) -> None:
        super().__init__(world, name, members, start)
        self.skew = world.random.choice([0, 0, -3, 3])  # wall clock offset in seconds
        self.proposed: bytes | None = None  # proposed but not yet applied on this node
        self.machine.begin(name, self.wall)

    def wall(self) -> int:
        return int((EPOCH + self.world.now + self.skew) * 1e9)

    def do(self, call: Callable[..., Any], *values: Any) -> Any:
        set_fixed_time(self.wall())
        try:
            return super().do(call, *values)
        finally:
            set_fixed_time(0)

    def crash(self) -> None:
        choose = self.world.random.randrange
        self.node, self.crash_countdown = None, 0
        lost = choose(2) == 0
        self.log_store.persist_first(choose(len(self.log_store.unsynced) + 1))
        self.proposed = None
        self.machine.crash(lost)
        self.world.count["crashes"] += 1

    def send_outbox(self) -> bool:
        """Propose the outbox's next payload, as Sender does. Returns whether there is one."""
        if self.proposed is None:
            payload = self.machine.outbox.pack()
            if payload is None:
                return False
            self.proposed = encoded({"args": [self.name, *payload]})
        if self.node is not None:
            self.node.propose(self.proposed)
        return True

    def collect_garbage(self) -> None:
        self.machine.merger.collect_garbage(self.machine.members.all)


class EventualWorld(World):
    site: Any = EventualNode

    def __init__(self, *values: Any) -> None:
        self.newest: dict[str, tuple[int, str, Any]] = {}  # the newest write in the log, by id
        super().__init__(*values)

    def applied(
        self,
        site: SimulatedNode,
        index: int,
        term: int,
        data: bytes | None,
        members: Members,
        result: Any,
    ) -> None:
        assert isinstance(site, EventualNode)
        if data is not None and data == site.proposed:
            site.proposed = None
            site.machine.outbox.mark_sent()
        if index in self.chosen:
            if self.chosen[index] != (term, data, members):
                raise InvariantViolation(f"different entries were applied at index {index}")
            return
        self.chosen[index] = term, data, members
        self._record_members(members)
        node, (_, groups) = unpacked(data)
        for *_, rows in groups if node in members.all else ():
            for id, clock, by, _, _, _, fields in map(decode_value, rows):
                if is_rewrite((clock, by)):
                    if origin_of((clock, by)) == ALL_NODES or fields is None:
                        continue
                    by = origin_of((clock, by))  # it may be sent in place of that node's write
                value = None if fields is None else fields["value"]
                self.newest[id] = max((clock, by, value), self.newest.get(id, (0, "", None)))

    def _write(self, site: SimulatedNode) -> None:
        assert isinstance(site, EventualNode)
        roll = self.random.random()
        if roll < 0.3:
            site.do(site.send_outbox)
        elif roll < 0.33:
            site.do(site.collect_garbage)
        elif roll < 0.35:
            site.skew = self.random.uniform(-3, 3)
            self.count["wall clock jumps"] += 1
        elif roll > 0.9:
            site.do(site.machine.rewrite, f"d{self.random.randrange(IDS)}", self.count["rewrites"])
            self.count["rewrites"] += 1
        # Only a member's clock is guaranteed to be later than all collected tombstones.
        elif site.name in site.machine.members.all:
            value = None if roll < 0.6 else self.random.randrange(1000)
            site.do(site.machine.write, f"d{self.random.randrange(IDS)}", value)
            self.count["local writes"] += 1

    def _read(self, site: SimulatedNode, mode: str) -> None:
        """Do nothing: eventual reads are local, and EventualStateMachine.write checks them."""

    def _check_progress(self) -> None:
        """Do nothing: eventual writes complete locally."""

    def _corrupt_and_rebuild(self) -> None:
        """Do nothing: eventual collections have no checksum."""

    def _converged(self) -> bool:
        waiting = 0
        for name in self.members.all:
            site: Any = self.sites[name]
            waiting += site.node is None or bool(site.do(site.send_outbox))
        return not waiting and super()._converged()

    def check_convergence(self, sites: dict[str, SimulatedNode]) -> None:
        newest = dict(self.newest)
        machines: dict[str, Any] = {name: sites[name].machine for name in self.members.all}
        for name, machine in machines.items():
            for id, clock, value in machine.local_writes:
                newest[id] = max((clock, name, value), newest.get(id, (0, "", None)))
        expected = {id: value for id, (_, _, value) in newest.items() if value is not None}
        states = {name: machine.values() for name, machine in machines.items()}
        for name, state in states.items():
            actual = {id: value for id, (_, value) in state.items()}
            wrong = sorted(set(actual.items()) ^ set(expected.items()))
            if wrong:
                raise InvariantViolation(f"{name} differs from the latest writes: {wrong[:3]}")
            if state != next(iter(states.values())):
                raise InvariantViolation(f"document versions on {name} differ from another node's")
            if machines[name].defaults() != next(iter(machines.values())).defaults():
                raise InvariantViolation(f"rewritten fields on {name} differ from another node's")
