"""Authentication: finds the permissions of a client from its token or its certificate."""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Iterable, Sequence

from velocity._core.errors import PermissionDeniedError
from velocity.py.config.access import ROLES, Grant, Role, grants_of_certificate
from velocity.py.config.settings import Config

INTERNAL_PREFIX = "."  # of the names of a cluster node's internal collections


class Permissions:
    """The roles of one client. Where a collection is None, it means the entire database.

    Args:
        client: A description of the client, for error messages.
        roles: Each role, with the collections to which it is limited.
        on_node: Whether the database has internal collections, which require the admin role.
    """

    def __init__(
        self,
        client: str,
        roles: Iterable[tuple[Role, Sequence[str] | None]],
        on_node: bool = False,
    ) -> None:
        self._client, self._on_node = client, on_node
        self.roles: dict[str | None, Role] = {}
        for role, collections in roles:
            for name in [None] if collections is None else collections:
                self.roles[name] = max(role, self.roles.get(name, role))

    def allows(self, role: Role, collection: str | None = None) -> bool:
        """Return whether the client has at least this role."""
        if self.roles.get(collection, 0) >= role:
            return True
        return self.roles.get(None, 0) >= self._needed(role, collection)

    def require(self, action: str, role: Role, collection: str | None = None) -> None:
        """Raise PermissionDeniedError unless the client has at least this role."""
        if not self.allows(role, collection):
            where = (
                "the entire database" if collection is None else f"collection {collection!r:.80}"
            )
            raise PermissionDeniedError(
                f"permission denied: {action} requires the role "
                f"{self._needed(role, collection).text!r} on {where}, which is not granted to "
                f"{self._client}"
            )

    def require_anywhere(self, action: str, role: Role) -> None:
        """Like `require`, but the role on any one collection suffices."""
        if not any(each >= role for each in self.roles.values()):
            self.require(action, role)

    def _needed(self, role: Role, collection: str | None) -> Role:
        internal = self._on_node and (collection or "").startswith(INTERNAL_PREFIX)
        return Role.ADMIN if internal else role


UNRESTRICTED = Permissions("the client", [(Role.ADMIN, None)])


def token_hash(token: str) -> str:
    """Return the form in which a grant stores a token. Tokens are random, so it needs no salt."""
    return f"sha256:{hashlib.sha256(token.encode('utf-8', 'surrogatepass')).hexdigest()}"


def authenticate(config: Config, token: str | None, names: Sequence[str] = ()) -> Permissions:
    """Return the permissions of a client. Raises PermissionDeniedError if it has none.

    `names` are those of its certificate. They count only if it presents no token.
    """
    if config.access is None:
        return UNRESTRICTED
    if token is not None:
        client, grants = "this token", _grants_of_token(config.access, token)
        refusal = "the server does not accept this token"
    elif names:
        client, grants = (
            f"certificate {names[0]!r:.80}",
            grants_of_certificate(config.access, names),
        )
        refusal = f"no role is granted to {client}. Use a token, or another certificate"
    else:
        client, grants = "", []
        refusal = "the server requires a token, or a client certificate that is granted a role"
    if not grants:
        raise PermissionDeniedError(f"permission denied: {refusal}")
    roles = [(ROLES[grant.role], grant.collections) for grant in grants]
    return Permissions(client, roles, config.cluster is not None)


def _grants_of_token(grants: Sequence[Grant], token: str) -> list[Grant]:
    """Compares the token with every hash, in constant time."""
    presented = token_hash(token)
    return [
        grant
        for grant in grants
        for known in grant.token_hashes
        if hmac.compare_digest(presented, known)
    ]
