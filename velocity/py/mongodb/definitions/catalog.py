"""Catalog: the definitions of all collections, in an unsharded MongoDB collection.

An entry's `state` goes from "creating" through "live" and "dropping" to "dropped", and it has a
`name` in the middle two. Each step is recorded before the server's collections change, so other
clients can finish the work of one that died.
"""

import time
from contextlib import nullcontext, suppress
from dataclasses import replace

from pymongo.client_session import ClientSession

from velocity._core.errors import (
    ConfigError,
    DatabaseClosedError,
    NotFoundError,
    PermissionDeniedError,
    UnavailableError,
    VelocityError,
    collection_dropped_error,
)
from velocity._core.limits import check, remaining
from velocity.py.api.writes.attempts import Attempts
from velocity.py.api.writes.outcomes import finishing, preparing
from velocity.py.embedded.metadata import pack_definition
from velocity.py.external.leases import Lease, Observer, State
from velocity.py.external.pending import PENDING
from velocity.py.external.primitives import CatalogEntry
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.commits import await_commits
from velocity.py.mongodb.client.connection import (
    Connection,
    MongoOperation,
    StoredCollection,
    within_limit,
)
from velocity.py.mongodb.client.errors import DUPLICATE_KEY, RejectedError
from velocity.py.mongodb.client.read_time import ReadTime
from velocity.py.mongodb.definitions import ddl, sealing
from velocity.py.mongodb.definitions.definition import Definition, first_definition, stored_name_of
from velocity.py.mongodb.definitions.entries import (
    FORMAT,
    FORMATS,
    definition_in,
    live_fields,
    sealed_fields,
    state_fields,
    unchanged,
)
from velocity.py.mongodb.definitions.fences import Fences
from velocity.py.mongodb.definitions.heartbeats import heartbeat
from velocity.py.mongodb.definitions.leases import EntryStore, NameStore
from velocity.py.mongodb.layout import Stored

CATALOG = "velocity.catalog"

# Times in seconds.
NAME_LEASE = 0.1  # a name is resolved from the cache for this long, so a drop waits
CACHE_MAX = sealing.OUTDATED  # a definition of this age is read again, so a rename waits
ABANDONED = 24 * 3600.0  # `sweep` removes tombstones and unfinished collections of this age
PATIENCE = 10.0  # other clients then enforce a definition that its author has only stored
POLL, BLOCKED_POLL = 0.02, 0.1


class Catalog:
    """Reads and changes the catalog, and caches the newest known definition of each collection."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._cache: dict[int, Definition] = {}
        self._read_at: dict[int, float] = {}  # when the catalog last had its entry
        self._migrations: dict[int, Observer] = {}  # of the leases that have blocked writes
        self._is_indexed = False
        self._fences = Fences(connection)

    @property
    def _entries(self) -> StoredCollection:
        return self._connection.collection(CATALOG)

    # --- reading ---

    def all(self) -> list[Definition]:
        return self._read({"name": {"$exists": True}})

    def snapshot(self) -> tuple[ReadTime, list[Definition]]:
        """Return a time between all acknowledged writes and all later ones, and its collections."""
        connection, asked = self._connection, time.time()
        concern = ReadTime(connection.cluster_time())
        if connection.is_sharded:
            connection.cluster_time()  # advances the clocks of the shards that are behind that time
            await_commits(connection)
        with connection.call():
            entries = list(self._entries.with_options(read_concern=concern).find({"state": "live"}))
        return concern, [self._remember(definition_in(entry), asked) for entry in entries]

    def named(self, name: str) -> Definition | None:
        return next(iter(self._read({"name": name})), None)

    def current(self, number: int) -> Definition:
        """Read the definition of a collection that was seen before. Raises NotFoundError."""
        for definition in self._read({"_id": number, "name": {"$exists": True}}):
            return definition
        self._read_at[number] = 0.0
        raise collection_dropped_error(self._cache[number].name)

    def cached(self, number: int) -> Definition:
        """Like `current`, but the result may be outdated, in which case writes are rejected."""
        age = abs(time.time() - self._read_at[number])  # unlike time.monotonic, counts suspends
        if age < CACHE_MAX:
            return self._cache[number]
        if (seconds := remaining()) is None or seconds > self._connection.timeout:
            return self.current(number)
        with within_limit(self._connection.call(seconds)):
            return self.current(number)

    def last_seen(self, number: int) -> Definition:
        """Like `cached`, but never sends a command."""
        return self._cache[number]

    def is_leased(self, number: int, name: str) -> bool:
        """Whether it is certain that no drop or rename of the collection has returned."""
        is_recent = abs(time.time() - self._read_at[number]) < NAME_LEASE
        return is_recent and self._cache[number].name == name

    def is_live(self, stored_name: str) -> bool:
        """Whether a MongoDB collection has the documents of one of ours."""
        return bool(self._read({"stored_name": stored_name, "state": "live"}))

    def lease_store(self, number: int, name: str) -> EntryStore:
        return EntryStore(self._connection, self._entries, number, name)

    def with_leases(self) -> list[tuple[CatalogEntry, State | None]]:
        """Return each collection of a known format, and its lease."""
        asked = time.time()
        with self._connection.call():
            found = list(self._entries.find({"state": "live", "format": {"$in": FORMATS}}))
        return [(self._remember(definition_in(e), asked).entry, e.get("lease")) for e in found]

    def using(self, definition: Definition, call: MongoOperation | None = None) -> Use:
        """Enclose calls on a collection's documents, which fail if it was dropped."""
        return Use(self, definition, call)

    def _read(self, query: Stored) -> list[Definition]:
        """Finishes drops, so that no old handle can write to a collection reported as missing."""
        asked = time.time()
        with self._connection.call():
            entries = list(self._entries.find(query))
        definitions = []
        for entry, definition in [(entry, definition_in(entry)) for entry in entries]:
            if entry.get("state") == "dropping":
                with suppress(PermissionDeniedError), preparing():
                    self._bury(definition.number, definition.stored_name)
            else:
                definitions.append(self._remember(definition, asked))
        return definitions

    def _remember(self, definition: Definition, asked: float) -> Definition:
        known = self._cache.get(definition.number)
        if known == definition:
            definition = known  # with its cached properties
        elif known is None or known.generation <= definition.generation:
            self._cache[definition.number] = definition
        self._read_at[definition.number] = asked  # last, or other threads would trust `known`
        return definition

    # --- creating and dropping ---

    def create(self, name: str, level: int, metadata: bytes, sharded: bool) -> bool:
        """Create a collection. Return False if the name is taken."""
        if self.named(name) is not None:
            return False
        with Lease(NameStore(self._connection, self._entries, name), "create_collection") as lease:
            with preparing():
                if not lease.acquire(lambda _: self.named(name) is None) or self.named(name):
                    return False
            return self._create(name, level, metadata, sharded)

    def _create(self, name: str, level: int, metadata: bytes, sharded: bool) -> bool:
        sharded = sharded and self._connection.is_sharded
        definition = first_definition(name, level, sharded, metadata)
        number, stored_name = definition.number, definition.stored_name
        with preparing():
            self.prepare(definition)
        try:
            if self._set(number, {"state": "creating"}, live_fields(definition)):
                return True
        except RejectedError as error:
            if error.code != DUPLICATE_KEY:
                raise
            with suppress(UnavailableError):  # left to `sweep`
                self._remove(number, stored_name)
            return False
        raise UnavailableError(f"creating collection {name!r} took too long", "not-applied")

    def drop(self, number: int, name: str | None = None) -> bool:
        """Drop a collection. Return False if it was dropped before, or lacks the given name."""
        self.sweep()
        with self._connection.call(writes=True):
            live = {"_id": number, "state": "live"} | ({} if name is None else {"name": name})
            entry = self._entries.find_one_and_update(live, {"$set": state_fields("dropping")})
        if entry is None:
            return False
        with finishing("The collection will be dropped by the next call that looks it up"):
            self._bury(number, entry["stored_name"])
        return True

    def rename(self, old: Definition, name: str) -> bool:
        """Rename a collection. Return False if `old` is outdated, or if the name is taken.

        On return, the server rejects writes under the old name, and no client has it cached.
        """
        try:
            renamed = self.change(old, replace(old.successor(old.metadata), name=name))
        except RejectedError as error:
            if error.code != DUPLICATE_KEY:
                raise
            return False
        if renamed:
            time.sleep(CACHE_MAX)
        return renamed

    def sweep(self) -> None:
        """Remove the tombstones and unfinished collections that no client can refer to."""
        old = {
            "format": {"$in": FORMATS},
            "state": {"$in": ["reserved", "creating", "dropped"]},
            "since": {"$lt": time.time() - ABANDONED},
        }
        with preparing():
            with self._connection.call():
                entries = list(self._entries.find(old))
            for entry in entries:
                if entry["state"] == "reserved":
                    store = NameStore(self._connection, self._entries, entry["_id"])
                    store.replace(entry["lease"]["token"], None)
                elif self._set(entry["_id"], old, {"state": "dropped"}):
                    self._remove(entry["_id"], entry["stored_name"])

    def prepare(self, definition: Definition) -> None:
        """Create a collection that has no name yet."""
        connection, stored_name = self._connection, definition.stored_name
        if not self._is_indexed:
            index = {"name": "name", "key": {"name": 1}, "unique": True, "sparse": True}
            ddl.build_indexes(connection, CATALOG, [index])
            self._is_indexed = True
        entry = {"_id": definition.number, "format": FORMAT, "stored_name": stored_name}
        with connection.call(writes=True):
            self._entries.insert_one(entry | state_fields("creating"))
        try:
            ddl.create_documents(connection, self._entries, definition)
            ddl.create_indexes(connection, stored_name, definition.indexes)
            if definition.key_tokens:
                ddl.create_keys(connection, definition)
        except ConfigError, PermissionDeniedError:
            with suppress(VelocityError):  # left to `sweep`
                self._remove(definition.number, stored_name)
            raise

    def _bury(self, number: int, stored_name: str) -> None:
        ddl.replace_with_tombstone(self._connection, stored_name, CATALOG)
        time.sleep(NAME_LEASE)
        self._read_at[number] = 0.0
        change = {"$set": state_fields("dropped"), "$unset": {"name": "", "metadata": ""}}
        with self._connection.call(writes=True):
            self._entries.update_one({"_id": number, "state": "dropping"}, change)

    def _remove(self, number: int, stored_name: str) -> None:
        ddl.drop(self._connection, stored_name)
        with self._connection.call(writes=True):
            self._entries.delete_one({"_id": number})

    # --- changing a definition ---

    def redefine(self, old: Definition, metadata: bytes) -> bool:
        """Replace a collection's metadata. Return False if `old` is outdated.

        On return, no write that ignores the new metadata can commit.
        """
        return self.change(old, old.successor(metadata))

    def change(self, old: Definition, new: Definition) -> bool:
        """Store and enforce the successor of a definition. Return False if `old` is outdated."""
        if old.replacement:
            self.writable(old)
            return False
        with preparing(), self.using(old):
            self.settle(old)
            self._fences.check_possible(new)
            is_in_use = sealing.seal(self._connection, new)  # most of the work, while it can stop
            if new.key_tokens and not old.key_tokens:
                ddl.create_keys(self._connection, new)
        same = {**unchanged(old), "metadata": old.metadata}
        new = replace(new, applying=time.time())
        if not self._set(old.number, same, live_fields(new)):
            return False
        with finishing("The name, the schema or the indexes may have changed. Repeat the call"):
            self._apply(new, is_in_use)
            if obsolete := sorted(set(old.key_tokens.values()) - set(new.key_tokens.values())):
                ddl.delete_keys(self._connection, old.stored_name, obsolete)
        return True

    def settle(self, definition: Definition) -> None:
        """Wait until the server enforces a definition, or make it do so if its author is gone."""
        generation = definition.generation
        while definition.applying and definition.generation == generation:
            if self.enforce_if_abandoned(definition):
                return
            check()
            time.sleep(POLL)
            definition = self.current(definition.number)

    def enforce_if_abandoned(self, definition: Definition) -> bool:
        if not definition.applying or abs(time.time() - definition.applying) <= PATIENCE:
            return False
        with self.using(definition):
            self._fences.check_possible(definition)
        self._apply(definition)
        return True

    def withdraw(self, number: int) -> None:
        """Remove a collection's pending definitions and their MongoDB indexes.

        It needs no new generation, so any writer may do it. The next one deletes their unique keys.
        """
        attempts = Attempts("the withdrawal of a definition")
        while attempts.begin() and PENDING in (old := self.current(number)).unpacked:
            rest = {key: each for key, each in old.unpacked.items() if key != PENDING}
            same = {**unchanged(old), "metadata": old.metadata}
            if self._set(number, same, {"metadata": pack_definition(rest)}):
                self.drop_unused_indexes(old)

    def drop_unused_indexes(self, definition: Definition) -> None:
        """The definition is read after the indexes, so that those of a later change remain."""
        with self.using(definition):
            if names := ddl.index_names(self._connection, definition.stored_name):
                ddl.drop_unused_indexes(self._connection, self.current(definition.number), names)

    def _apply(self, definition: Definition, is_in_use: bool = False) -> None:
        """Finish the change to a stored definition, or to the one that has replaced it."""
        attempts = Attempts("the enforcement of a definition")
        while attempts.begin():
            if not self._enforce(definition, is_in_use):
                definition = self.current(definition.number)
                continue
            self.drop_unused_indexes(definition)
            asked = time.time()
            applied = {"applying": 0.0, **sealed_fields(definition)}
            if self._set(definition.number, unchanged(definition), applied):
                self._remember(replace(definition, applying=0.0), asked)
                return

    def _enforce(self, definition: Definition, is_in_use: bool) -> bool:
        """Install a fence that all documents satisfy. Return False if it is outdated.

        MongoDB has no conditional `collMod`, so a delayed one can undo a later one. The generation
        is therefore checked both before and after it.
        """
        connection = self._connection
        with heartbeat(connection, self._entries, definition, "applying"), self.using(definition):
            if definition.applying:
                sealing.seal_outdated(connection, definition, is_in_use)
            if self._is_outdated(definition):
                return False
            self._fences.install(definition)
            if self._is_outdated(definition):
                return False
            sealing.seal_all(connection, definition)  # writes that just preceded the validator
        return True

    def _is_outdated(self, definition: Definition) -> bool:
        return self.current(definition.number).generation > definition.generation

    def _set(self, number: int, condition: Stored, fields: Stored) -> bool:
        with self._connection.call(writes=True):
            result = self._entries.update_one({"_id": number, **condition}, {"$set": fields})
        return bool(result.matched_count)

    # --- replacing a collection, whose writes are blocked (migration.py) ---

    def writable(self, definition: Definition) -> Definition:
        """Wait until a collection accepts writes, and return its definition.

        Raises NotFoundError if it was replaced or renamed, or UnavailableError after the timeout.
        """
        name, deadline = definition.name, time.monotonic() + self._connection.timeout
        while definition.replacement:
            check()
            if time.monotonic() > deadline:
                raise UnavailableError(
                    f"the write timed out: collection {name!r} is being migrated. Retry later",
                    "not-applied",
                )
            time.sleep(BLOCKED_POLL)
            self._unblock_if_abandoned(definition)
            definition = self.current(definition.number)
        if definition.name != name:
            raise collection_dropped_error(name)
        return definition

    def may_be_replaced(self, number: int) -> bool:
        """A migration drops a collection only after it has blocked it for CACHE_MAX."""
        read_at = self._read_at.get(number)  # an unfinished replacement has none
        return read_at is not None and (
            abs(time.time() - read_at) >= CACHE_MAX or bool(self._cache[number].replacement)
        )

    def is_replaced(self, number: int) -> bool:
        """Whether a migration has put a copy in the place of a collection."""
        with suppress(NotFoundError):
            self.current(number)
            return False
        with self._connection.call():
            return self._entries.find_one({"_id": number, "replacement": {"$gt": 0}}) is not None

    def keep(self, replacement: Definition) -> None:
        """Keep `sweep` from removing a collection that is being filled."""
        self._set(replacement.number, {"state": "creating"}, {"since": time.time()})

    def _unblock_if_abandoned(self, blocked: Definition) -> None:
        store = self.lease_store(blocked.number, blocked.name)
        state = store.read()
        if self._migrations.setdefault(blocked.number, Observer()).is_expired(state):
            with preparing(), Lease(store, "migrate_types") as lease:
                if lease.take(state):
                    self.unblock(blocked)

    def unblock(self, blocked: Definition) -> None:
        """Accept writes again, and remove the replacement. After `swap`, this does nothing."""
        number, unblocked = blocked.replacement, blocked.successor(blocked.metadata)
        self._set(blocked.number, {"state": "live", "replacement": number}, live_fields(unblocked))
        self._read_at[blocked.number] = 0.0
        # A write, because a read from a former primary could miss the swap.
        if not self._set(number, {"state": {"$ne": "creating"}}, {"since": time.time()}):
            self._remove(number, stored_name_of(blocked.name, number))

    def swap(self, old: Definition, new: Definition) -> bool:
        """Give a blocked collection's name to its replacement. Return False if the block has ended.

        The replacement is a prepared copy, or takes over the stored collection.
        """
        is_copy = new.stored_name != old.stored_name
        # With its number as a name, the entry is found by the reads that finish a drop.
        dropping = {"$set": {"name": old.number, **state_fields("dropping")}}

        def work(session: ClientSession) -> bool:
            entries, fields = self._entries, live_fields(new) | sealed_fields(new)
            if is_copy:
                found = entries.find_one_and_update(unchanged(old), dropping, session=session)
            else:
                found = entries.find_one_and_delete(unchanged(old), session=session)
            if found is None:
                return False
            prepared = {"_id": new.number, "state": "creating"}
            result = entries.replace_one(prepared, fields, upsert=not is_copy, session=session)
            return bool(result.matched_count) or not is_copy

        if not transactions.run(self._connection, work, self._connection.timeout):
            return False
        if is_copy:
            with finishing("The collection was migrated"):
                self._bury(old.number, old.stored_name)
        else:
            time.sleep(CACHE_MAX)
        return True

    # --- within a MongoDB transaction ---

    def lock(self, definitions: list[Definition], session: ClientSession) -> bool:
        """Conflict with the transactions that lock any of these collections.

        Return False if one was dropped or renamed.
        """
        named = [{"_id": each.number, "name": each.name} for each in definitions]
        live = {"$or": named, "state": "live"}
        result = self._entries.update_many(live, {"$inc": {"locks": 1}}, session=session)
        return result.matched_count == len(definitions)

    def annotate(self, old: Definition, metadata: bytes, session: ClientSession) -> bool:
        """Store metadata that does not concern other writers. Return False if `old` is outdated."""
        same = {"_id": old.number, "state": "live", "metadata": old.metadata}
        result = self._entries.update_one(same, {"$set": {"metadata": metadata}}, session=session)
        return bool(result.matched_count)


class Use:
    """The block of `Catalog.using`, and within it that of a call. It is a class for speed."""

    def __init__(
        self, catalog: Catalog, definition: Definition, call: MongoOperation | None
    ) -> None:
        self._catalog, self._number, self._call = catalog, definition.number, call
        self._is_migrating = bool(definition.replacement)

    def __enter__(self) -> None:
        if self._call is not None:
            self._call.__enter__()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        try:
            if self._call is not None:
                self._call.__exit__(kind, error, traceback)
        except RejectedError as translated:
            self._check_exists(translated)
            raise
        if error is not None:
            self._check_exists(error)
        elif self._is_migrating:  # between its drop and its tombstone, it reads as empty
            self._catalog.current(self._number)
        elif self._call is not None and self._catalog.may_be_replaced(self._number):
            self._check_not_replaced(self._call._writes)

    def _check_not_replaced(self, writes: bool) -> None:
        """A command that was delayed across a migration can recreate the dropped collection."""
        with finishing("The write may have been applied") if writes else nullcontext():
            with suppress(DatabaseClosedError):
                if self._catalog.is_replaced(self._number):
                    name = self._catalog._cache[self._number].name
                    if not writes:
                        raise collection_dropped_error(name)
                    problem = f"collection {name!r} was migrated during the write"
                    raise UnavailableError(problem, "unknown")

    def _check_exists(self, error: BaseException) -> None:
        is_named = self._number in self._catalog._cache  # unlike an unfinished replacement
        if is_named and isinstance(error, RejectedError) and error.code != DUPLICATE_KEY:
            self._catalog.current(self._number)
