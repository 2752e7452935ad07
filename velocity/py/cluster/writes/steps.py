"""Proposes the steps of index builds, schema changes and expiry (state/steps.py)."""

import time
from collections.abc import Iterable, Iterator
from typing import Any

from velocity._core.engine import CollectionBase, UnfilledDocuments
from velocity._core.errors import ConflictError, DatabaseClosedError, UnavailableError
from velocity._core.limits import check
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import METHODS
from velocity.py.api.writes.attempts import Attempts
from velocity.py.cluster.node.admission import admit, admitted
from velocity.py.cluster.node.calls import CALL_MAX
from velocity.py.cluster.node.proposals import EXPIRE
from velocity.py.cluster.state.steps import (
    ABANDON,
    END_FILL,
    FILL,
    PREPARE_INDEX,
    PREPARE_SCHEMA,
    REMOVE_EXPIRED,
    Stage,
)
from velocity.py.cluster.writes.proposer import Proposer, named
from velocity.py.cluster.writes.validation import check_catalog_change
from velocity.py.embedded import evolve
from velocity.py.embedded.collection import direct
from velocity.py.records.index_info import IndexDefinition, signed_fields
from velocity.py.rpc.session import handle_of
from velocity.py.schema.definition import Schema
from velocity.py.wire.values import call_encoder, encoded

RESTARTS_MAX = 5
WAIT = 0.05  # seconds between the entries that wait for the check of another schema
SPARE_SHARE = 16  # one in so many steps is added, for nodes whose documents are not in memory
TOMBSTONES_RATIO = 4  # bounds their bytes besides the ids, for each byte of a step of expiry
FILL_COUNT, FILL_BYTES = 2048, 2 << 20  # a step of a fill ends after either


def prepare_index(
    proposer: Proposer, collection: Collection, index: IndexDefinition, is_essential: bool = False
) -> None:
    """Make every node build an index, so that the entry of `create_index` is brief.

    An essential index is also built when the cluster is full.
    """
    arguments = list(signed_fields(index.fields)), index.unique, index.where, index.name
    check_catalog_change(METHODS["create_index"], collection, arguments, {})
    _prepare(proposer, collection, PREPARE_INDEX, index._asdict(), is_essential)


def prepare_schema(proposer: Proposer, collection: Collection, schema: Schema | None) -> None:
    """Like `prepare_index`, for the checks and the indexes of `evolve`."""
    check_catalog_change(METHODS["evolve"], collection, [schema], {})
    _prepare(proposer, collection, PREPARE_SCHEMA, schema, False)


def _prepare(
    proposer: Proposer, collection: Collection, method: str, definition: Any, is_essential: bool
) -> None:
    message = _step(proposer, collection, method, definition)
    starts = steps = failures = 0
    while True:
        stage, error = _propose(proposer, message)
        if stage is Stage.DONE and error is None:
            break
        if error is not None:
            _propose(proposer, _step(proposer, collection, ABANDON, definition))
            if starts or failures:
                raise error
            failures += 1  # an earlier call may have begun it, and the cause may be gone
        starts += stage is Stage.BEGUN
        steps += stage is not Stage.WAITING
        if starts > RESTARTS_MAX:
            raise ConflictError(
                f"the change of collection {collection.name!r} had to start again too often",
                effect="Nothing was changed",
                remedy="Try again",
            )
        if not is_essential:
            admit(proposer.node, len(message))
        if stage is Stage.WAITING:
            _wait_for_check(proposer)
    for _ in range(steps // SPARE_SHARE):
        _propose(proposer, message)


def _wait_for_check(proposer: Proposer) -> None:
    """Wait until this node checks no schema.

    Steps would renew the caller's preparation on other nodes, where that very check may be waiting
    for it. Empty entries let both time out.
    """
    while proposer.node.replica.steps.has_check():
        time.sleep(WAIT)
        _propose(proposer, EXPIRE)


def _propose(proposer: Proposer, message: bytes) -> Any:
    """Propose an entry of a preparation. Whatever becomes of it, the call has had no effect."""
    try:
        return proposer.propose(message, ())
    except UnavailableError:
        raise proposer.node.unavailable("not-applied") from None


def complete_fill(proposer: Proposer, collection: Collection) -> None:
    """Take all steps of `fill`, after the caller's `evolve` has stored the schema."""
    try:
        for _ in fill(proposer, collection):
            pass
    except UnavailableError as error:
        raise error.amend(
            effect="The new schema is in effect, and the leader applies its defaults later"
        ) from None


def fill(proposer: Proposer, collection: Collection) -> Iterator[None]:
    """Complete a collection's pending fill, if it has one. Yield after each step."""
    attempts = Attempts("evolve", cause="installations of snapshots")
    while attempts.begin():
        local = proposer.node.replica.reading(lambda db: _in_replica(db, collection))
        try:
            with evolve.filling():
                yield from _fill(proposer, collection, local)
            return
        except DatabaseClosedError:  # `reading` raises it again, unless it was a snapshot
            if not local._engine.closed:
                raise


def _in_replica(db: VelocityDB, collection: Collection) -> CollectionBase:
    return direct(handle_of(db, *named(collection)))


def _fill(proposer: Proposer, collection: Collection, local: CollectionBase) -> Iterator[None]:
    if (schema := evolve.schema_to_fill(local)) is None:
        return
    for ids, size in _batches(UnfilledDocuments(local, schema._compiled())):
        with admitted(proposer.node, size):
            proposer.propose(_step(proposer, collection, FILL, ids), [collection.name])
        yield
    proposer.propose(_step(proposer, collection, END_FILL, schema), [collection.name])


def _batches(found: Iterable[list[tuple[str, int]]]) -> Iterator[tuple[list[str], int]]:
    """Yield the ids of each step of a fill, and the size of their documents."""
    ids: list[str] = []
    total = 0
    for documents in found:
        check()
        for id, size in documents:
            ids.append(id)
            total += len(id) + size
            if len(ids) == FILL_COUNT or total >= FILL_BYTES:
                yield ids, total
                ids, total = [], 0
    if ids:
        yield ids, total


def _step(proposer: Proposer, collection: Collection, method: str, argument: Any) -> bytes:
    head = {"method": method, "collection": named(collection)}
    encode = call_encoder(head, proposer.config.default, CALL_MAX)
    return encode((named(collection), argument), {})


def expire(proposer: Proposer) -> bool:
    """Take a step of expiry, and return whether more is due.

    Only the leader proposes a removal. On other nodes, listing the documents discards the heap
    entries of those that are already removed.
    """
    node = proposer.node
    listed, has_more = node.replica.reading(lambda _: node.replica.steps.list_expired())
    if not listed:
        return has_more
    if node.leader != node.name:
        return False
    with admitted(node, len(listed), TOMBSTONES_RATIO * len(listed), adds=False):
        node.write(removal_of(listed), proposer.timeout)
    return has_more


def removal_of(listed: bytes) -> bytes:
    """Return the call that removes the documents of a result of `list_expired`."""
    return encoded({"method": REMOVE_EXPIRED, "args": [listed]})
