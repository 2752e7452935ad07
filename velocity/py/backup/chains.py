"""Follows a chain from an incremental backup to its full backup, and describes where it breaks.

A backup records the id of its base, but not its path, so the caller supplies the candidates.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from velocity._core.engine import BackupReader
from velocity._core.errors import BackupError

_IN_ORDER = "List the backups in order, starting with a full one"


class Link(NamedTuple):
    """The place of a backup file in its chain."""

    path: str
    database: bytes
    id: bytes
    base: bytes  # also set in a full backup that was written instead of an incremental one
    is_full: bool

    @classmethod
    def of(cls, path: str, reader: BackupReader) -> Link:
        header = reader.summary
        return cls(path, header["database"], header["id"], header["before"], header["whole"])


def chain_of(last: Link, candidates: Iterable[Link]) -> list[Link]:
    """Return the backups that restore `last`, oldest first, as far back as they are found."""
    by_id = {} if last.is_full else {link.id: link for link in candidates}
    chain = [last]
    while not chain[-1].is_full and chain[-1].base in by_id:
        chain.append(by_id.pop(chain[-1].base))
    return chain[::-1]


def missing_base(chain: Sequence[Link]) -> str:
    """Describe a chain that does not begin with a full backup."""
    return (
        f"the chain of {chain[-1].path} is broken: the base backup of {chain[0].path} is missing, "
        "replaced or corrupt. Keep a chain in one directory with one extension, or make a full "
        "backup"
    )


def check_order(listed: Sequence[Link], nearby: Iterable[Link]) -> None:
    """Raise BackupError unless the first backup is full and each is based on the previous one.

    `nearby` is read only to name a missing backup.
    """
    first = listed[0]
    if not first.is_full:
        problem = f"{first.path} is an incremental backup. {_IN_ORDER}"
        raise BackupError(f"{problem}. {_where_base_is(first, [*listed, *nearby])}")
    for earlier, link in zip(listed, listed[1:], strict=False):
        if link.base != earlier.id:
            problem = f"{link.path} is not an incremental backup of {earlier.path}"
            raise BackupError(f"{problem}. {_mismatch(earlier, link, [*listed, *nearby])}")


def _mismatch(earlier: Link, link: Link, candidates: Sequence[Link]) -> str:
    """Return the reason why a backup cannot follow another."""
    if link.database != earlier.database:
        return "They are backups of different databases"
    if link.id == earlier.id:
        return "They are the same backup. List it once"
    if link.is_full:
        return "It is a full backup. List it first"
    return _where_base_is(link, candidates)


def _where_base_is(link: Link, candidates: Sequence[Link]) -> str:
    for candidate in candidates:
        if candidate.id == link.base:
            return f"It must directly follow its base backup, {candidate.path}"
    return "Its chain is broken: its base backup is missing, replaced or corrupt"
