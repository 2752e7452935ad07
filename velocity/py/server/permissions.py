"""Authentication: finds the permissions of a client from its token or its certificate."""

import hashlib
import hmac
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from velocity._core.errors import PermissionDeniedError
from velocity.py.config.access import ROLES, Grant, Role, grants_of_certificate

INTERNAL_PREFIX = "."  # of the names of a cluster node's internal collections
HASH_SHOWN = len("sha256:") + 8  # characters that identify a token's grant in messages


class Permissions:
    """The roles of one client. Where a collection is None, it means the entire database.

    Args:
        client: A description of the client, for error messages.
        roles: Each role, with the collections to which it is limited.
        on_node: Whether the database has internal collections, which require the admin role.
        refusal: Why the client has no role, if it has none.
    """

    def __init__(
        self,
        client: str,
        roles: Iterable[tuple[Role, Sequence[str] | None]],
        on_node: bool = False,
        refusal: str = "",
    ) -> None:
        self.client, self._on_node, self._refusal = client, on_node, refusal
        self.roles: dict[str | None, Role] = {}
        for role, collections in roles:
            for name in [None] if collections is None else collections:
                self.roles[name] = max(role, self.roles.get(name, role))
        self.is_admin = self.allows(Role.ADMIN)

    def require_any(self) -> None:
        """Raise PermissionDeniedError if the client has no role at all."""
        if not self.roles:
            raise PermissionDeniedError(f"permission denied: {self._refusal}")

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
                f"{self.client}"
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


class Credentials(NamedTuple):
    """The hash of a client's token or, if it presents none, the names of its certificate."""

    token_hash: str | None
    names: tuple[str, ...] = ()

    @classmethod
    def of(cls, token: str | None, names: Sequence[str] = ()) -> Credentials:
        return cls(None, tuple(names)) if token is None else cls(token_hash(token))


def permissions_of(
    credentials: Credentials, access: Sequence[Grant] | None, on_node: bool
) -> Permissions:
    """Return the permissions that the grants give to a client, which may be none."""
    if access is None:
        return UNRESTRICTED
    hashed, names = credentials
    if hashed is not None:
        client, grants = f"this token ({hashed[:HASH_SHOWN]})", _grants_of_token(access, hashed)
        refusal = "the server does not accept this token"
    elif names:
        client, grants = f"certificate {names[0]!r:.80}", grants_of_certificate(access, names)
        refusal = f"no role is granted to {client}. Use a token, or another certificate"
    else:
        client, grants = "the client", []
        refusal = "the server requires a token, or a client certificate that is granted a role"
    roles = [(ROLES[grant.role], grant.collections) for grant in grants]
    return Permissions(client, roles, on_node, refusal)


def _grants_of_token(grants: Sequence[Grant], presented: str) -> list[Grant]:
    """Compares a token's hash with every granted one, in constant time."""
    return [
        grant
        for grant in grants
        for known in grant.token_hashes
        if hmac.compare_digest(presented, known)
    ]
