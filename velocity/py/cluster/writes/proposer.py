"""Encodes calls, proposes them to the Raft log, and waits for their results."""

import secrets
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from velocity._core.engine import records_of
from velocity._core.errors import UnavailableError
from velocity._core.limits import check
from velocity._core.waiting import PendingRequest, Wait, steady_clock
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Method
from velocity.py.cluster.node.admission import admitted
from velocity.py.cluster.node.calls import CALL_MAX
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.raft.settings import in_effect
from velocity.py.cluster.state.effects import encode_ops
from velocity.py.cluster.state.operations import EFFECTS, PART, PAUSE, RECORDS, Count, Named, Search
from velocity.py.cluster.writes.validation import Validator
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency
from velocity.py.rpc.deadline import bounded, bounded_by_client, served
from velocity.py.wire.frames import MESSAGE_MAX
from velocity.py.wire.values import EncodeCall, call_encoder, encoded

PART_SIZE = 512 << 10  # bytes of writes per entry; small enough not to delay other calls for long


def named(collection: Collection) -> Named:
    """Return the name and the number that identify a collection in a call."""
    return [collection.name, collection._number]


def parts_size(data: bytes) -> int:
    """Return the bytes that every node stores until the last entry of these writes arrives."""
    return len(data) // PART_SIZE * PART_SIZE


class Proposer:
    """Proposes the calls of one node. Thread-safe."""

    def __init__(self, node: Node, config: Config) -> None:
        self.node, self.config = node, config
        self.validator = Validator(node)
        self._encode_op = call_encoder({}, config.default, MESSAGE_MAX)

    def close(self) -> None:
        self.validator.close()

    @property
    def timeout(self) -> float:
        """The seconds that this thread's call may wait for other nodes."""
        return bounded(self.config.timeout + served.extension)

    @property
    def quorum_size(self) -> int | None:
        size: int | None = in_effect(self.node.members, "quorum_size", self.config.quorum_size)
        return size

    def encoder(self, method: Method, collection: Collection | None, **fields: Any) -> EncodeCall:
        """Return an encoder for the calls of a method, which may have additional fields."""
        head: dict[str, Any] = {"method": method.wire, **fields}
        if collection is not None:
            head["collection"] = named(collection)
        return call_encoder(head, self.config.default, CALL_MAX)

    def needs_extra_acks(self, name: str) -> bool:
        """Whether a collection's writes wait for more nodes than a majority."""
        size = self.quorum_size
        if size is None or size <= len(self.node.members.voters) // 2 + 1:
            return False
        return self.node.replica.reading(
            lambda db: name in db and db[name].consistency is Consistency.QUORUM
        )

    def propose(
        self,
        message: bytes,
        written: Iterable[str],
        holder: str | None = None,
        meanwhile: Callable[[], None] | None = None,
    ) -> Any:
        """Append an encoded call to the Raft log, and return its result.

        `written` names the collections that the call changes. The call passes a pause of `holder`.
        `meanwhile` is that of Node.write.
        """
        check()  # once it is proposed, the call's limits stop it only for lack of a leader
        timeout, size = bounded_by_client(self.config.timeout + served.extension), self.quorum_size
        end = steady_clock() + timeout
        waits = size and any(map(self.needs_extra_acks, written))  # may raise `not-applied`
        if holder is not None:
            self.node.writes.exempt(holder, message)
        reply = self.node.write(message, timeout, meanwhile)
        if size and waits:
            self.node.await_acks(size, max(0.0, end - steady_clock()))
        return reply

    def encode_ops(self, ops: Sequence[Op]) -> bytes:
        """Encode conditions and writes for `propose_effects`."""
        return encode_ops(ops, self._encode_op)

    def propose_effects(
        self,
        ops: bytes,
        since: int,
        searches: list[Search],
        counts: list[Count],
        written: Iterable[str],
        holder: str | None,
    ) -> list[int]:
        """Apply encoded operations atomically, in as many entries as their size requires."""
        parts = self._propose_parts(ops, holder)
        message = _call(EFFECTS, since, searches, *parts, *counts, collections=sorted(written))
        versions: list[int] = self.propose(message, written, holder)
        return versions

    def propose_records(self, collection: Collection, documents: Any) -> None:
        """Implement `Backend.load`, in as many entries as the size of the documents requires."""
        records_of(documents)  # validates them
        data = encoded({"documents": documents})
        with admitted(self.node, len(data), parts_size(data)):
            message = _call(RECORDS, named(collection), *self._propose_parts(data, None))
            self.propose(message, [collection.name])

    def _propose_parts(self, data: bytes, holder: str | None) -> tuple[list[str], bytes]:
        """Store all but the end of `data` on every node. Return the parts' ids, and that end."""
        parts: list[str] = []
        while len(data) > (len(parts) + 1) * PART_SIZE:
            start, id = len(parts) * PART_SIZE, f"part/{secrets.token_hex(12)}"
            try:
                self.propose(_call(PART, id, data[start : start + PART_SIZE]), (), holder)
            except UnavailableError:
                raise self.node.unavailable("not-applied") from None
            parts.append(id)
        return parts, data[len(parts) * PART_SIZE :]

    def pause(self, holder: str, seconds: float, names: list[str]) -> bool:
        """Ask all nodes to let only `holder` write to these collections, or extend that pause.

        Returns False if another call has paused them first.
        """
        try:
            reply = self.propose(
                _call(PAUSE, holder, seconds, names, collections=names), (), holder
            )
        except UnavailableError:
            raise self.node.unavailable("not-applied") from None
        return bool(reply.seconds)

    def resume(self, holder: str) -> None:
        """End the pause of `holder`, without waiting."""
        message, writes = _call(PAUSE, holder, 0), self.node.writes
        writes.exempt(holder, message)
        deadline = steady_clock() + self.config.timeout
        self.node.submit(writes, PendingRequest(message, None, Wait(gone=True), deadline))
        writes.wake_if_due()


def _call(method: str, *args: Any, **head: Any) -> bytes:
    return call_encoder({"method": method, **head}, None, CALL_MAX)(args, {})
