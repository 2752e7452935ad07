"""CopyJob: one run of a copy. It keeps a Mirror for each selected collection of the source."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

from velocity._core.errors import ConflictError, NotFoundError, UnavailableError
from velocity._core.loggers import logger
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.definitions.definition import Definition
from velocity.py.api.schemes import is_mongodb
from velocity.py.records.copying import MARKER, CopyProgress, CopyReport
from velocity.py.tools.copying import checks
from velocity.py.tools.copying.definitions import definition_of_copy, is_legacy_copy
from velocity.py.tools.copying.endpoints import TIMEOUT, location, same_database
from velocity.py.tools.copying.marker import Marker
from velocity.py.tools.copying.mirror import Mirror
from velocity.py.tools.copying.options import Options
from velocity.py.tools.copying.placement import is_spread

THREADS_MIN = 8  # for the changes of as many collections
RETRY_PAUSES = 0.5, 1, 2, 4, 8, 15, 30  # seconds; each attempt also waits for its timeout
STOP_WRITES = "Stop all writes to both databases and run it again"
STOP_WRITES_OR_FOLLOW = f"{STOP_WRITES}, or pass follow=True"


def retried[T](work: Callable[[], T]) -> T:
    """Run a step that can be repeated, and outlast a failover or a restart."""
    for pause in RETRY_PAUSES:
        try:
            return work()
        except UnavailableError as error:
            logger.warning("retrying a step of the copy: %s", error)
            time.sleep(pause)
    return work()


def not_verified(name: str, differences: str, follow: bool) -> ConflictError:
    return ConflictError(
        f"verification of collection {name!r} failed: {differences}",
        effect="The copy is unfinished",
        remedy=STOP_WRITES if follow else STOP_WRITES_OR_FOLLOW,
    )


class CopyJob:
    def __init__(self, source: VelocityDB, target: VelocityDB, options: Options) -> None:
        checks.check_databases(source, target, options)
        self.source, self.target, self.options = source, target, options
        self.marker = Marker(target, location(source))
        self.mirrors: dict[str, Mirror] = {}
        self._written = self._deleted = 0  # by discarded mirrors
        self._total: tuple[Mirror, int] | None = None
        unfinished = self.marker.sources()
        self._owned = {
            name
            for name, origin in unfinished.items()
            if origin == self.marker.source and options.selects(name)
        }
        self.refresh_source()
        checks.check_names(source.list_collections(), sorted(self._owned), options)
        checks.check_filled(self._selected())
        for name in [] if options.overwrite else sorted(self._owned.intersection(target)):
            checks.check_untouched(target, name, self.marker)
        self.pool = ThreadPoolExecutor(max(THREADS_MIN, options.parallel), "velocity-copy")

    def __enter__(self) -> CopyJob:
        return self

    def __exit__(self, *error: object) -> None:
        for mirror in self.mirrors.values():
            mirror.close()
        self.pool.shutdown(cancel_futures=True)

    def refresh_source(self) -> None:
        """Make a read-only source see all that its owner has written."""
        if not self.source.capabilities.writable:
            self.source.refresh(TIMEOUT)

    # --- the set of collections ---

    def update_catalog(self) -> bool:
        """Follow collections that were created, dropped or redefined. Return whether any were."""
        self.marker.check()
        handles = self._selected()
        desired = {
            name: definition_of_copy(each, self.target, self.options)
            for name, each in handles.items()
        }
        changed = [name for name in handles if not self._is_current(handles[name], desired[name])]
        dropped = sorted(self._owned - handles.keys())
        for name in changed:
            checks.check_definition(self.target, handles[name], desired[name])
        if new := [name for name in changed if name not in self.mirrors]:
            self._claim({name: handles[name] for name in new}, desired)
        for name in dropped:
            self.discard(name)
            with suppress(NotFoundError):
                self.target.drop_collection(name)
            self.marker.release(name)
            self._owned.remove(name)
        for name in changed:
            self._mirror(handles[name], desired[name])
        return bool(changed or dropped)

    def discard(self, name: str) -> None:
        """Forget what is known of a collection. The next `update_catalog` starts it again."""
        if mirror := self.mirrors.pop(name, None):
            self._written += mirror.written
            self._deleted += mirror.deleted
            mirror.close()

    def _selected(self) -> dict[str, Collection]:
        names = (name for name in self.source if name != MARKER and self.options.selects(name))
        return {name: self.source._handle(name) for name in names}

    def _is_current(self, source: Collection, desired: Definition) -> bool:
        mirror = self.mirrors.get(source.name)
        if mirror is None or mirror.source._number != source._number:
            return False
        current = mirror.definition
        return (
            current.has_rules_of(desired)
            and current.has_queue_rules == desired.has_queue_rules
            and current.sharded == desired.sharded
        )

    def _claim(self, sources: dict[str, Collection], desired: dict[str, Definition]) -> None:
        """Check that the collections can be copied, and only then record them in the target."""
        origins, existing = self.marker.sources(), self.target.list_collections()
        unfinished = {name: each for name, each in origins.items() if each != self.marker.source}
        for name, source in sources.items():
            if name in existing and name not in self._owned and not self.options.overwrite:
                checks.check_vacant(source, self.target, desired[name], unfinished)
        for name, source in sources.items():
            if not self.marker.checkpoint(name):
                checks.check_documents(source, self.target)
        self.marker.claim(list(sources))
        self.refresh_source()
        if self.marker.is_in(self.source):  # two addresses of one server
            self.marker.remove()
            raise same_database()
        self._owned.update(sources)

    def _mirror(self, source: Collection, desired: Definition) -> None:
        name = source.name
        mirror = self.mirrors.get(name)
        if (
            mirror is None
            or mirror.source._number != source._number
            or (not desired.sharded and is_spread(mirror.target))
        ):
            self.discard(name)
            keeps_modified = checks.keeps_modified(self.target, desired)
            target = self._created(source, desired)
            mirror = Mirror(source, target, desired, keeps_modified, self.marker, self.options)
            self.mirrors[name] = mirror
        mirror.definition, mirror.is_defined = desired, False
        mirror.define()

    def _created(self, source: Collection, desired: Definition) -> Collection:
        """Return the target's collection. Replace one with another level, sharding or types."""
        name = source.name
        if checks.is_reusable(self.target, source, desired):
            return self.target._handle(name)
        if name in self.target:
            self.target.drop_collection(name)
        is_legacy = is_legacy_copy(source, self.target)
        create = self.target._create_legacy if is_legacy else self.target.create_collection
        create(name, desired.schema, consistency=desired.level, shard=desired.sharded)
        return self.target._handle(name)

    # --- copying ---

    def step(self, mirror: Mirror, repairs: bool = True) -> None:
        """Run one step of a mirror's pass, and report it."""
        phase = mirror.phase
        assert phase is not None
        if not is_mongodb(self.source._backend) and (not self._total or self._total[0] != mirror):
            self._total = mirror, retried(mirror.source.count)
        if differences := retried(partial(mirror.step, self.pool, repairs)):
            raise not_verified(mirror.source.name, differences, follow=False)
        total = self._total and max(self._total[1], mirror.documents)  # the source may be in use
        if mirror.has_read_all:
            total, self._total = mirror.documents, None
        self.options.progress(CopyProgress(phase, mirror.source.name, mirror.documents, total))

    def copy_once(self) -> None:
        """Copy all collections, and only then verify them.

        No document has then changed between its two reads, so the copy is the state that the
        source had between the two phases. What a resumed copy has skipped may be outdated, so its
        verification writes the differences, and is repeated if there were any.
        """
        retried(self.update_catalog)
        mirrors = self.mirrors.values()
        for mirror in mirrors:
            retried(mirror.replay)
            if mirror.phase == "copying":
                self._run_pass(mirror)
            if not mirror.is_defined:
                if error := retried(mirror.define):
                    raise not_verified(mirror.source.name, str(error), follow=False)
                mirror.start_pass("copying")  # evolve may have rewritten documents
                self._run_pass(mirror)
        written = sum(each.written for each in mirrors)
        self._verify(repairs=True)
        if written != sum(each.written for each in mirrors):
            self._verify(repairs=False)

    def _verify(self, repairs: bool) -> None:
        retried(self.refresh_source)
        for mirror in self.mirrors.values():
            if not mirror.phase:
                retried(partial(mirror.start_pass, "verifying"))
            self._run_pass(mirror, repairs and mirror.is_resumed)

    def _run_pass(self, mirror: Mirror, repairs: bool = True) -> None:
        while mirror.phase:
            self.step(mirror, repairs)
            retried(self.marker.check)
        if repairs:
            retried(mirror.write_changed)

    def finish(self) -> CopyReport:
        """Verify the definitions, and mark the copy as finished."""
        retried(self._verify_catalog)
        documents = retried(self._count)
        retried(self.marker.remove)
        mirrors = self.mirrors.values()
        written = self._written + sum(each.written for each in mirrors)
        deleted = self._deleted + sum(each.deleted for each in mirrors)
        return CopyReport(sorted(self.mirrors), documents, written, deleted)

    def _count(self) -> int | None:
        """Return the number of documents, without reading them all during a cut-over."""
        if not self.options.follow:
            return sum(each.documents for each in self.mirrors.values())
        for db in (self.source, self.target):
            if not is_mongodb(db._backend):
                return sum(db._handle(name).count() for name in self.mirrors)
        return None

    def _verify_catalog(self) -> None:
        self.marker.check()
        sources, follow = self._selected(), self.options.follow
        checks.check_filled(sources)
        for name in sorted(sources.keys() ^ self.mirrors.keys()):
            raise not_verified(name, "it was created or dropped during the copy", follow)
        for name, mirror in self.mirrors.items():
            desired = definition_of_copy(sources[name], self.target, self.options)
            is_same = self._is_current(sources[name], desired)
            if not is_same or not Definition.of(mirror.target).has_rules_of(desired):
                raise not_verified(name, "its schema or indexes differ", follow)
