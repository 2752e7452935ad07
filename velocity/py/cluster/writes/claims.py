"""Proposes claims that every node can evaluate (state/claims.py), with candidates for ties."""

import random
import threading
import time
from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError
from velocity._core.waiting import steady_clock
from velocity.py.api.collection import Collection
from velocity.py.cluster.node.admission import admitted
from velocity.py.cluster.node.calls import CALL_MAX
from velocity.py.cluster.node.sizes import stored_size
from velocity.py.cluster.state.closed import is_deterministic_filter, is_deterministic_update
from velocity.py.cluster.state.operations import CLAIM
from velocity.py.cluster.writes.contention import contended
from velocity.py.cluster.writes.long_searches import LongSearchError, is_long_claim
from velocity.py.cluster.writes.proposer import Proposer, named
from velocity.py.language.arguments import any_ties, sort_of
from velocity.py.rpc.session import handle_of
from velocity.py.wire.values import call_encoder

SPARES = 5  # random candidates, in case other nodes claim the first one
WINDOW_MIN, WINDOW_MAX = 4.0, 1024.0  # matches from which they are drawn, per claim in flight
WINDOW_DECAY = 0.99  # per claim; a claim whose candidates were all taken doubles the window
MATCHES_MAX = 4096  # limit on the whole window


class Claims:
    """The claims of one node. Thread-safe."""

    def __init__(self, proposer: Proposer) -> None:
        self._proposer = proposer
        self._encode = call_encoder({"method": CLAIM}, None, CALL_MAX)
        self._lock = threading.Lock()
        self._reserved: dict[int, list[str]] = {}  # first candidates in flight, by collection
        self._window = WINDOW_MIN

    def accepts(
        self,
        collection: Collection,
        filter: Any,
        update: Any = None,
        array_filters: Any = None,
        ttl: Any = None,
    ) -> bool:
        """Whether every node can evaluate a claim with these arguments."""
        validator = self._proposer.validator
        return (
            is_deterministic_filter(filter)
            and is_deterministic_update(update, array_filters)
            and (update is None or validator.accepts_update(update, ttl))
        )

    def claim(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any,
        update: Any,
        return_new: bool = False,
        ttl: Any = None,
    ) -> Document | None:
        """Update the first match, or delete it if `update` is None. Requires: `accepts`.

        Raises LongSearchError if the search for it would delay the log.
        """
        proposer, order = self._proposer, sort_of(sort)
        deadline = steady_clock() + proposer.timeout
        while True:
            matches = self._matches(collection, filter, sort)
            if not matches:  # only this result must be current, because it is not in the log
                proposer.node.before_read(proposer.timeout)
                first = proposer.node.replica.reading(
                    lambda db: handle_of(db, *named(collection))._first_match(filter, sort)
                )
                if first is None:
                    return None
                matches = self._matches(collection, filter, sort) or [first]
            candidates = self._reserve(collection._number, matches)
            try:
                message = self._encode(
                    (named(collection), filter, order, candidates, bool(return_new), ttl, update),
                    {},
                )
                copied = 0 if update is None else max(map(stored_size, matches))
                with admitted(proposer.node, len(message), copied, adds=update is not None):
                    claimed: Document | None = proposer.propose(message, [collection.name])
                self._window = max(WINDOW_MIN, self._window * WINDOW_DECAY)
                return claimed
            except ConflictError:
                self._window = min(WINDOW_MAX, self._window * 2)
            finally:
                self._release(collection._number, candidates[0])
            if steady_clock() > deadline:
                raise contended("find_one_and_delete" if update is None else "find_one_and_update")

    def _matches(
        self, collection: Collection, filter: Mapping[str, Any], sort: Any
    ) -> list[Document]:
        in_flight = len(self._reserved.get(collection._number, ()))
        limit = min(int(self._window * (in_flight + 1)), MATCHES_MAX)
        began, sort = time.thread_time(), any_ties(sort)
        matches: list[Document] = self._proposer.node.replica.reading(
            lambda db: (
                handle_of(db, *named(collection)).find(filter, sort=sort, limit=limit).documents
            )
        )
        seconds, order = time.thread_time() - began, sort_of(sort)
        is_exhaustive = bool(order) or len(matches) < limit
        if matches and is_long_claim(
            self._proposer, collection, filter, order, seconds, is_exhaustive
        ):
            raise LongSearchError
        return matches

    def _reserve(self, number: int, matches: list[Document]) -> list[str]:
        """Return the first match that no claim of this node is trying, then the spares."""
        with self._lock:
            reserved = self._reserved.setdefault(number, [])
            taken = set(reserved)
            first = next((each for each in matches if each.id not in taken), matches[0])
            reserved.append(first.id)
        return [first.id, *(each.id for each in random.choices(matches, k=SPARES))]

    def _release(self, number: int, id: str) -> None:
        with self._lock:
            self._reserved[number].remove(id)
            if not self._reserved[number]:
                del self._reserved[number]
