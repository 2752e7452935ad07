"""Proposes the steps of `migrate_types` (state/migrations.py), while the collection is paused."""

import secrets
from collections.abc import Mapping
from contextlib import suppress

from velocity._core.errors import ConfigError, ConflictError, UnavailableError
from velocity._core.waiting import steady_clock
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.definitions.migration import reject_queue
from velocity.py.cluster.node.admission import admit
from velocity.py.cluster.raft.capabilities import ONE_VALUE_MODEL
from velocity.py.cluster.state.migrations import BEGIN, END, MIGRATE, STEP, SWAP
from velocity.py.cluster.writes.proposer import Proposer, named
from velocity.py.embedded.collection import direct
from velocity.py.embedded.migration import Migration, migration_attempts
from velocity.py.rpc.deadline import extended
from velocity.py.rpc.session import handle_of
from velocity.py.schema.type_paths import checked_types
from velocity.py.wire.values import encoded

PAUSE = 5.0  # seconds for which writes go on waiting if this node fails


def migrate(proposer: Proposer, collection: Collection, types: Mapping[str, str]) -> None:
    types = checked_types(types)
    reject_queue(collection)  # its read also brings the replica up to date
    if collection._is_legacy and not ONE_VALUE_MODEL.is_in(proposer.node.replica.members.version):
        raise ConfigError(
            f"cannot migrate collection {collection.name!r} during a rolling upgrade",
            remedy="Upgrade and start all nodes first",
        )

    def is_needed(db: VelocityDB) -> bool:
        return Migration(direct(handle_of(db, *named(collection))), types).is_needed()

    attempts = migration_attempts()
    while attempts.begin():
        if not proposer.node.replica.reading(is_needed):
            return
        with suppress(ConflictError):
            _attempt(proposer, collection, types)
            return


def _attempt(proposer: Proposer, collection: Collection, types: Mapping[str, str]) -> None:
    token, names, start = secrets.token_hex(8), [collection.name], steady_clock()

    def propose(stage: str) -> bool:
        message = encoded({"method": MIGRATE, "args": [stage, token, named(collection), types]})
        if stage == STEP:
            admit(proposer.node, len(message))
        return bool(proposer.propose(message, names))

    if not types:
        propose(SWAP)
        return
    try:
        more = propose(BEGIN)
        while more:
            proposer.pause(token, PAUSE, names)
            more = propose(STEP)
        with extended(steady_clock() - start):
            propose(SWAP)
    finally:
        with suppress(UnavailableError):  # the pause and the lease also end on their own
            proposer.resume(token)
            propose(END)
