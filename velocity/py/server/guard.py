"""Authorization: executes a client's requests within its permissions."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from velocity._core.engine import FastPathHandler
from velocity._core.errors import NotFoundError, PermissionDeniedError
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import operation_of
from velocity.py.config.access import Role
from velocity.py.records.results import Health, level_of
from velocity.py.rpc.dispatch import (
    Execute,
    WireCall,
    execute,
    handle_call,
    handle_documents,
    parse,
    reply_of,
)
from velocity.py.rpc.session import Session
from velocity.py.server.identities import Identity
from velocity.py.server.limits import RunningQueries
from velocity.py.server.permissions import Permissions
from velocity.py.server.requirements import requirements
from velocity.py.wire.frames import READ
from velocity.py.wire.values import decoded


class Guard:
    """Answers the requests of one connection. `warn` logs why one was denied. Thread-safe."""

    def __init__(
        self,
        db: VelocityDB,
        identity: Identity,
        warn: Callable[[str], None],
        execute: Execute = execute,
    ) -> None:
        self.queries = RunningQueries(db.config)
        self._db, self._identity, self._warn, self._execute = db, identity, warn, execute
        self._default = db._backend.default
        self._handles: dict[int, Collection] = {}  # by their numbers, which are not reused

    @property
    def permissions(self) -> Permissions:
        return self._identity.permissions

    def allows(self, payload: bytes) -> bool:
        """Return whether a CALL frame is allowed. If not, `handle_call` returns the reason."""
        if self._identity.permissions.is_admin:
            return True
        try:
            self._authorize(parse(decoded(payload)))
        except Exception:
            return False
        return True

    def handle_call(self, payload: bytes, session: Session) -> tuple[int, bytes]:
        """Execute a CALL frame. Return the reply's kind and payload; never raise."""
        return handle_call(self._db, payload, session, self._execute_limited)

    def handle_documents(
        self, handler: FastPathHandler, kind: int, payload: bytes
    ) -> tuple[int, bytes]:
        """Like `handle_call`, for a READ or an APPLY frame."""
        if not self.permissions.allows(Role.READ_ONLY if kind == READ else Role.READ_WRITE):
            number = int.from_bytes(payload[:4], "little")
            try:
                self._enforce(self._authorize_documents, kind, number)
            except Exception as error:
                return reply_of(error, failed=True)
        return handle_documents(handler, kind, payload)

    def _enforce(self, authorize: Callable[..., None], *request: Any) -> None:
        try:
            authorize(*request)
        except PermissionDeniedError as error:
            self._warn(str(error))
            raise

    def _authorize(self, call: WireCall) -> None:
        self.permissions.require_any()
        if operation_of(call.method, call.args).name == "settle":
            self.permissions.require_anywhere("settle", Role.READ_WRITE)
        for role, collection in requirements(call, self._default):
            self.permissions.require(call.method.name, role, collection)

    def _execute_limited(self, db: VelocityDB, call: WireCall, session: Session) -> Any:
        run = self._execute if self._identity.permissions.is_admin else self._execute_restricted
        if call.method.bounded:
            return self.queries.run(call, run, db, call, session)
        try:
            return run(db, call, session)
        finally:
            # A revocation closes only the watches that are open, and may have preceded this one.
            if call.method.name == "watch":
                self._enforce(self._authorize, call)

    def _execute_restricted(self, db: VelocityDB, call: WireCall, session: Session) -> Any:
        self._enforce(self._authorize, call)
        with hiding_names(self.permissions):
            result = self._execute(db, call, session)
        if call.method.name == "list_collections":
            return visible_collections(self.permissions, result)
        if call.method.name == "snapshot":
            token, catalog = result
            names = visible_collections(self.permissions, catalog)
            return token, {name: catalog[name] for name in names}
        return visible_health(self.permissions, result) if call.method.name == "health" else result

    def _authorize_documents(self, kind: int, number: int) -> None:
        self.permissions.require_any()
        handle = self._handles.get(number)
        if handle is None or handle._stale:
            self._handles = handles = _handles_by_number(self._db)
            if (handle := handles.get(number)) is None:
                raise NotFoundError("the collection was dropped", code="collection_dropped")
        name = handle.name
        if not self.permissions.allows(Role.READ_ONLY, name):  # the error must not name it
            raise PermissionDeniedError(
                "permission denied: no role is granted on this collection to "
                f"{self.permissions.client}"
            )
        if kind != READ:
            self.permissions.require("a write", Role.READ_WRITE, name)


def _handles_by_number(db: VelocityDB) -> dict[int, Collection]:
    handles = {}
    for name in db.list_collections():
        with suppress(NotFoundError):  # dropped concurrently
            handle = db._handle(name)
            handles[handle._wire_number] = handle
    return handles


def visible_collections(permissions: Permissions, names: Iterable[str]) -> list[str]:
    """Return the names of the collections that a client may read."""
    return [name for name in names if permissions.allows(Role.READ_ONLY, name)]


def visible_health(permissions: Permissions, health: Health) -> Health:
    """Reduce each check to its level for a client that may not read all collections."""
    if permissions.allows(Role.READ_ONLY):
        return health
    levels = {name: level_of(text).name.lower() for name, text in health.checks.items()}
    return Health(health.ok, levels)


@contextmanager
def hiding_names(permissions: Permissions) -> Iterator[None]:
    """Remove the suggested name from a NotFoundError, unless the client may list all names."""
    try:
        yield
    except NotFoundError as error:
        if not permissions.allows(Role.READ_ONLY):
            error.amend(suggestions=())
        raise
