"""MongoCollection: a collection's handle, which writes in one round trip where it can."""

from collections.abc import Callable, Mapping
from functools import partial
from itertools import chain, repeat
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import CASResult
from velocity._core.errors import NotFoundError, SchemaError
from velocity._core.foreign import Fields, TimeToLive
from velocity.py.api.backend import Op, OpKind
from velocity.py.api.collection import Collection, Level
from velocity.py.api.methods import Timeout, intercepted
from velocity.py.api.queue.store import JobStore
from velocity.py.api.writes import filtered_writes
from velocity.py.api.writes.attempts import Attempts
from velocity.py.api.writes.swap import Swap
from velocity.py.language.arguments import sort_of
from velocity.py.language.id_field import ID
from velocity.py.language.upsert import equalities
from velocity.py.mongodb import matches
from velocity.py.mongodb.client.errors import (
    BAD_VALUE,
    DUPLICATE_KEY,
    VALIDATION_FAILED,
    RejectedError,
)
from velocity.py.mongodb.querying import QueryingCollection
from velocity.py.mongodb.queue.store import MongoJobStore
from velocity.py.mongodb.reads.projections import Projection
from velocity.py.mongodb.writes import claims, clearing, locking
from velocity.py.mongodb.writes.edits import CONVERSION_FAILED, Unsuitable
from velocity.py.mongodb.writes.filtered import ShardWrite
from velocity.py.mongodb.writes.races import LostError, PausingRace, Race
from velocity.py.mongodb.writes.single import SingleWrites
from velocity.py.records.results import CASRequest


class MongoCollection(QueryingCollection):
    """The handle of a collection in MongoDB."""

    _observes_expiry = True  # the commit repeats the searches

    @property
    def _stale(self) -> bool:
        self._backend.check_open()
        return not self._backend.definitions.is_leased(self._number, self.name) and super()._stale

    def _observed(self) -> tuple[Collection, Any]:
        handle = MongoCollection(self._backend, self._source.definition.entry)
        handle._searches, handle._is_unpinned, handle._is_tentative = [], True, True
        return handle, handle._searches

    def _upsert_lock(self) -> None:
        return None

    def _race(self, call: str, lease: float | None = None) -> Race:
        return Race(call, self, lease)

    def _get_for_write(self, id: str) -> Document | None:
        document = self._tentative().get(id)
        is_unconfirmed = document is None and self._source.definition.is_strong
        return self.get(id) if is_unconfirmed else document

    def _job_store(self) -> JobStore:
        return MongoJobStore(self)

    # --- writes of one document ---

    def _either[T](
        self, direct: Callable[[SingleWrites], T], general: Callable[[], T], id: Any = None
    ) -> T:
        """Try a direct write. If it declines or fails without effect, take the general path.

        Only that path writes under a lock. If `id` is a string, no other document is written.
        """
        source = self._source.writable()
        rules = self._backend.rules.get(source.definition)
        try:
            if not rules.is_pending and locking.current(source) is None:
                result = direct(SingleWrites(source, rules))
                id = result.id if isinstance(result, Document) else id
                return result
        except Unsuitable, SchemaError, NotFoundError:
            pass  # the cached definition may be outdated
        except RejectedError as error:
            if error.code not in (BAD_VALUE, CONVERSION_FAILED, DUPLICATE_KEY, VALIDATION_FAILED):
                raise
        finally:
            self._backend.invalidate_scans(self._number, [id] if isinstance(id, str) else None)
        return general()

    def _write_one(
        self, kind: OpKind, id: str, fields: Any, ttl: TimeToLive | None, consistency: Level
    ) -> int:
        self._check_level(consistency, True)
        return self._either(
            lambda writes: writes.write(kind, id, fields, ttl),
            lambda: Collection._write_one(self, kind, id, fields, ttl, None),
            id,
        )

    def _apply_operators(
        self, id: str, operators: Any, ttl: TimeToLive | None, array_filters: Any
    ) -> int:
        arguments = id, self._reusable(operators), ttl, self._reusable(array_filters)
        return self._either(
            lambda writes: writes.apply_operators(*arguments),
            partial(Collection._apply_operators, self, *arguments),
            id,
        )

    def _reusable(self, argument: Any) -> Any:
        """Apply `default` once for both paths, because it may consume an iterator."""
        if self._backend.default is None or not isinstance(argument, (Mapping, list, tuple)):
            return argument
        return self._converted(argument)

    def _rewrite(
        self,
        document: Document,
        fields: Mapping[str, Any],
        ttl: TimeToLive | None = None,
        merge: bool = False,
    ) -> Document | None:
        whole = {**document.to_dict(), **fields} if merge else fields
        return self._either(
            lambda writes: writes.rewrite(document, whole, ttl),
            lambda: Collection._rewrite(self, document, whole, ttl),
            document.id,
        )

    @intercepted
    def compare_and_swap(
        self,
        id: str | CASRequest,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        *,
        expected_revision: str | None = None,
    ) -> CASResult:
        """See `Collection.compare_and_swap`."""

        def direct(writes: SingleWrites) -> CASResult:
            if not isinstance(id, str):
                raise Unsuitable  # the general path calls this method with a request's arguments
            swap = Swap(self, expected, value, expected_version, expected_revision, replace)
            return writes.compare_and_swap(id, swap, replace, ttl)

        self._check_level(consistency, True)
        arguments = id, expected, value, expected_version, replace, ttl
        return self._either(
            direct,
            lambda: Collection.compare_and_swap(
                self, *arguments, expected_revision=expected_revision
            ),
            id,
        )

    def _claim_for(self, fields: Any, *arguments: Any) -> Document | None:
        returned = Projection.of_fields(fields, {}).top_level()
        return self._claim(*arguments, returned=returned)

    def _claim(
        self,
        filter: Any,
        changes: Any,
        sort: Any,
        upsert: bool,
        return_new: bool,
        ttl: TimeToLive | None = None,
        array_filters: Any = None,
        *,
        returned: dict[str, bool] | None = None,
    ) -> Document | None:
        filter, candidates = self._plain_filter(filter), chain([1], repeat(claims.CANDIDATES))
        changes, array_filters = self._reusable(changes), self._reusable(array_filters)

        def direct(writes: SingleWrites) -> Document | None:
            writes = SingleWrites(writes.source, writes.rules, not return_new, returned)
            order, most = sort_of(sort), next(candidates)
            claimed = claims.claim(writes, filter, order, changes, ttl, array_filters, most)
            if claimed is None and upsert:
                raise Unsuitable
            return claimed

        arguments = filter, changes, sort, upsert, return_new, ttl, array_filters
        general = partial(Collection._claim, self, *arguments)
        return self._compete(self._race("find_one_and_update"), direct, general)

    def _compete[T](
        self, race: Attempts, direct: Callable[[SingleWrites], T], general: Callable[[], T]
    ) -> T:
        """Like `_either`, for a direct write that can raise LostError."""
        with race:
            while race.begin():
                try:
                    return self._either(direct, general)
                except LostError as lost:
                    race.note_conflict(*lost.args)

    def _take(self, filter: Mapping[str, Any], sort: Any) -> Document | None:
        return self._take_for(None, filter, sort)

    def _take_for(self, fields: Any, filter: Mapping[str, Any], sort: Any) -> Document | None:
        projection = Projection.of_fields(fields, {})
        return self._compete(
            PausingRace("find_one_and_delete", self),
            lambda writes: claims.take(writes, filter, sort_of(sort), projection),
            lambda: filtered_writes.take(self, filter, sort),
        )

    def _insert_unless_found(self, filter: Mapping[str, Any], insert: Op, strict: bool) -> bool:
        kind, _, id, fields, ttl, _ = insert
        if id is None or equalities(filter).get(ID) != id:
            return super()._insert_unless_found(filter, insert, strict)
        return bool(self._write_one(kind, id, fields, ttl, None))  # the id excludes a second match

    # --- writes of many documents ---

    def _write_matches(self, write: filtered_writes.FilteredWrite) -> int:
        self._backend.current_source(self)  # an outdated definition would leave it to the client
        return self._either(
            lambda writes: ShardWrite(self._backend._stages, writes, write).run(),
            lambda: matches.write(self, write),
            write.filter.get("_id"),
        )

    @intercepted
    def clear(self, *, timeout: Timeout = None) -> None:
        """See `Collection.clear`."""
        source = self._backend.current_source(self)
        clearing.clear(source, lambda filter: filtered_writes.delete_where(self, filter, None))
