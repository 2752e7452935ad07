"""The identities of a server's clients, whose permissions follow the database's grants."""

from collections.abc import Sequence

from velocity._core.engine import Roles
from velocity.py.api.database import VelocityDB
from velocity.py.embedded.backend import embedded_backend
from velocity.py.runtime.threads import native_lock
from velocity.py.server.permissions import Credentials, Permissions, permissions_of


class Identity:
    """The permissions of all connections with the same credentials. `roles` is the core's copy."""

    def __init__(self, permissions: Permissions) -> None:
        self.permissions, self.roles = permissions, Roles(permissions.roles)

    def update(self, permissions: Permissions) -> None:
        self.permissions = permissions
        self.roles.replace(permissions.roles)


class Identities:
    """All that a server has admitted. Thread-safe."""

    def __init__(self, db: VelocityDB) -> None:
        self._admin, self._on_node = embedded_backend(db).admin, db.config.cluster is not None
        self._lock = native_lock()  # so that no handshake misses a refresh
        self._known: dict[Credentials, Identity] = {}

    def authenticate(self, token: str | None, names: Sequence[str]) -> Identity:
        """Raises PermissionDeniedError if the client has no role."""
        credentials = Credentials.of(token, names)
        with self._lock:
            permissions = permissions_of(credentials, self._admin.access, self._on_node)
            permissions.require_any()
            return self._known.setdefault(credentials, Identity(permissions))

    def refresh(self) -> None:
        """Apply the current grants."""
        with self._lock:
            for credentials, identity in self._known.items():
                identity.update(permissions_of(credentials, self._admin.access, self._on_node))
