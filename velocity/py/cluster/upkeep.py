"""The thread that takes the steps which have no caller: expiry, and the fill of an `evolve` whose
node has failed."""

from collections.abc import Iterator

from velocity._core.errors import (
    DatabaseClosedError,
    NotFoundError,
    UnavailableError,
    VelocityError,
)
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.replicated import ReplicatedBackend
from velocity.py.cluster.state.steps import FILL_LEASE
from velocity.py.cluster.writes import steps
from velocity.py.embedded import evolve
from velocity.py.embedded.collection import direct

FAILURE_PAUSE = 5.0  # seconds until expiry continues after an error


class Upkeep:
    def __init__(self, backend: ReplicatedBackend) -> None:
        self._backend, self._node = backend, backend.node
        self._proposer = backend.writer.proposer
        self._fills: Iterator[bool] = iter(())

    def run(self) -> None:
        """Until the node stops, let expiry and the fills take turns."""
        node, has_more = self._node, False
        while not node.wait_for_stop(0):
            if not has_more:
                node.wait_for_upkeep()
            has_more = self._expire() | self._fill()

    def _expire(self) -> bool:
        try:
            return self._node.replica.has_expired() and steps.expire(self._proposer)
        except UnavailableError, DatabaseClosedError:  # the node reports its outages
            pass
        except (VelocityError, MemoryError) as error:
            logger.error("node %s cannot remove expired documents: %s", self._node.name, error)
            self._node.wait_for_stop(FAILURE_PAUSE)
        return False

    def _fill(self) -> bool:
        if next(self._fills, False):
            return True
        if not self._node.has_abandoned_fills():
            return False
        self._node.replica.steps.fills_due_at = None
        self._fills = self._fill_all()
        return True

    def _fill_all(self) -> Iterator[bool]:
        try:
            for name in self._node.replica.reading(_unfilled_collections):
                yield from self._fill_one(name)
        except UnavailableError, DatabaseClosedError, NotFoundError:
            self._node.replica.steps.fills_due_at = steady_clock() + FILL_LEASE

    def _fill_one(self, name: str) -> Iterator[bool]:
        try:
            for _ in steps.fill(self._proposer, self._backend.collection(name)):
                yield True
        except UnavailableError, DatabaseClosedError, NotFoundError:
            raise
        except VelocityError as error:  # as on a single server, it stays pending for `evolve`
            logger.warning("cannot apply the schema of collection %r: %s", name, error)


def _unfilled_collections(db: VelocityDB) -> list[str]:
    return [name for name in db.list_collections() if _is_unfilled(db, name)]


def _is_unfilled(db: VelocityDB, name: str) -> bool:
    return evolve.schema_to_fill(direct(db[name])) is not None
