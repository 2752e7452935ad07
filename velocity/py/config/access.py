"""Grant: gives a role to the clients of a server that present certain certificates or tokens."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from enum import IntEnum
from typing import Any

from velocity._core.errors import ConfigError
from velocity._core.suggestions import similar, unknown_name_error

_TOKEN_HASH = re.compile(r"sha256:[0-9a-f]{64}")
_HASH_ADVICE = "Generate a token and its hash with `velocity token`"


class Role(IntEnum):
    """Each role includes the lower ones."""

    READ_ONLY = 1
    READ_WRITE = 2
    ADMIN = 3

    @property
    def text(self) -> str:
        return self.name.lower().replace("_", "-")


ROLES = {role.text: role for role in Role}


@dataclass(frozen=True)
class Grant:
    """A role for the clients that present one of these certificates or tokens.

    Pass a list of grants as the `access` setting of a server. A client that several grants match
    has all their permissions. Each setting is also a read-only attribute.

    Args:
        role: `"read-only"`, `"read-write"` or `"admin"`.
        certificates: Names of client certificates: the common name, or a DNS name of a certificate
            without one. `*` matches any characters. Default: none.
        token_hashes: Hashes of tokens, as `velocity token` prints them: `sha256:` and the SHA-256
            digest of the token in lower-case hexadecimal. Default: none.
        collections: The names of the collections to which the role is limited. Default: `None`, the
            entire database.

    Raises:
        ConfigError: A setting is invalid, or the grant has neither a certificate nor a token hash.
    """

    role: str
    certificates: Sequence[str] = ()
    token_hashes: Sequence[str] = field(default=(), repr=False)
    collections: Sequence[str] | None = None

    def __post_init__(self) -> None:
        if not isinstance(self.role, str) or self.role not in ROLES:
            raise ConfigError(
                f"role must be one of {', '.join(map(repr, ROLES))}, got {self.role!r:.80}",
                suggestions=similar(self.role, ROLES),
            )
        self._make_tuple("certificates")
        self._make_tuple("token_hashes")
        if self.collections is not None:
            self._make_tuple("collections")
            if not self.collections:
                raise ConfigError(
                    "collections must not be empty. Omit it to grant the role on all collections"
                )
        if not all(map(_TOKEN_HASH.fullmatch, self.token_hashes)):  # a token must not be echoed
            raise ConfigError(
                "each of token_hashes must be 'sha256:' and 64 lower-case hexadecimal digits. "
                + _HASH_ADVICE
            )
        if not self.certificates and not self.token_hashes:
            raise ConfigError("a grant requires certificates or token_hashes")

    def _make_tuple(self, name: str) -> None:
        items = getattr(self, name)
        if not isinstance(items, (list, tuple)):
            raise ConfigError(f"{name} must be a list of strings, got {type(items).__name__}")
        for item in items:
            if not isinstance(item, str) or not item:
                got = "an empty string" if isinstance(item, str) else type(item).__name__
                raise ConfigError(f"each of {name} must be a non-empty string, got {got}")
        object.__setattr__(self, name, tuple(items))


def grants_of_certificate(grants: Sequence[Grant], names: Sequence[str]) -> list[Grant]:
    """Return the grants that match a certificate with these names."""

    def matches(pattern: str) -> bool:
        expression = ".*".join(map(re.escape, pattern.split("*")))
        return any(re.fullmatch(expression, name) for name in names)

    return [grant for grant in grants if any(map(matches, grant.certificates))]


def may_be_node(grants: Sequence[Grant], names: Sequence[str]) -> bool:
    """Return whether a certificate is granted as much as a cluster node has: everything."""
    return any(
        ROLES[grant.role] is Role.ADMIN and grant.collections is None
        for grant in grants_of_certificate(grants, names)
    )


def access_setting(access: Any) -> tuple[Grant, ...]:
    """Convert the `access` setting, whose items may be mappings. Raises ConfigError if invalid."""
    if not isinstance(access, (list, tuple)):
        raise ConfigError(
            f"access must be a list of grants, got {type(access).__name__}. In a TOML file, start "
            "each grant with [[access]]"
        )
    if not access:
        raise ConfigError("access must have at least one grant. Omit it to allow every client")
    grants = []
    for position, each in enumerate(access):
        try:
            grants.append(_grant(each))
        except ConfigError as error:
            raise ConfigError.from_error(error, f"access[{position}]: ") from None
    return tuple(grants)


def _grant(given: Any) -> Grant:
    if isinstance(given, Grant):
        return given
    if not isinstance(given, Mapping):
        raise ConfigError(f"a grant must be a Grant or a dict, got {type(given).__name__}")
    known = [each.name for each in fields(Grant)]
    for name in given:
        if name in ("token", "tokens"):
            raise ConfigError(f"tokens must be given as token_hashes. {_HASH_ADVICE}")
        if name not in known:
            raise unknown_name_error(ConfigError, f"unknown setting {name!r:.80}", name, known)
    if "role" not in given:
        raise ConfigError("missing required setting 'role'")
    return Grant(**given)
