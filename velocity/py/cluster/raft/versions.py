"""Versions of what nodes say to each other and write into the log for one another.

The nodes of a cluster are upgraded one after the other, so a release speaks the versions of older
ones, too. Two nodes use the newest that both speak. Entries are written in the newest that all
members read, which the list of members says (`Members.version`).

What an older node would read or judge in another way wants a new version. Greetings and lists of
members have none: they may only grow.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from velocity._core.errors import ConfigError
from velocity.py.cluster.raft import entries, messages


class Words(NamedTuple):
    """How one version writes. `entries.unpack` reads the entries of all."""

    pack: Callable[[messages.Message], bytes]
    unpack: Callable[[bytes], messages.Message]
    pack_entry: Callable[[entries.Entry], bytes]


SPOKEN = {1: Words(messages.pack, messages.unpack, entries.pack)}


def speaks() -> list[int]:
    """The oldest and the newest version of this release, as nodes say it of themselves."""
    return [min(SPOKEN), max(SPOKEN)]


def newest_of(about: Mapping[str, Any]) -> int:
    """Of what a node says of itself; the first version until it has said something."""
    return int(about.get("speaks", [1, 1])[1])


def common(about: Mapping[str, Any], written: int | None) -> int | None:
    """The newest version that this release and another node speak. None: there is none, or one of
    them lacks the version in which the cluster's entries are written."""
    oldest = max(min(SPOKEN), about["speaks"][0])
    newest = min(max(SPOKEN), about["speaks"][1])
    return newest if oldest <= (written or oldest) <= newest else None


def named(oldest: int, newest: int) -> str:
    """For an error's text."""
    return f"version {newest}" if oldest == newest else f"versions {oldest} to {newest}"


def refuse_other(version: int) -> None:
    """A release that does not write the entries of the cluster as the others do."""
    if version not in SPOKEN:
        raise ConfigError(
            f"the nodes of this cluster speak version {version} to each other, and this release "
            f"{named(*speaks())}: start the node with the release that the others have"
        )
