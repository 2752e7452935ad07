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


class Codec(NamedTuple):
    """How one version writes. `entries.unpack` reads the entries of all."""

    pack: Callable[[messages.Message], bytes]
    unpack: Callable[[bytes], messages.Message]
    pack_batch: Callable[[entries.CallBatch], bytes]


CODECS = {1: Codec(messages.pack, messages.unpack, entries.pack)}


def supported_versions() -> list[int]:
    """The oldest and the newest version of this release, as nodes say it of themselves."""
    return [min(CODECS), max(CODECS)]


def max_version_of(info: Mapping[str, Any]) -> int:
    """Of what a node says of itself; the first version until it has said something."""
    return int(info.get("speaks", [1, 1])[1])


def common_version(info: Mapping[str, Any], log_version: int | None) -> int | None:
    """The newest version that this release and another node speak. None: there is none, or one of
    them lacks the version in which the cluster's entries are written."""
    oldest = max(min(CODECS), info["speaks"][0])
    newest = min(max(CODECS), info["speaks"][1])
    return newest if oldest <= (log_version or oldest) <= newest else None


def describe_range(oldest: int, newest: int) -> str:
    """For an error's text."""
    return f"version {newest}" if oldest == newest else f"versions {oldest} to {newest}"


def check_version(version: int) -> None:
    """A release that does not write the entries of the cluster as the others do."""
    if version not in CODECS:
        raise ConfigError(
            f"the nodes of this cluster speak version {version} to each other, and this release "
            f"{describe_range(*supported_versions())}: start the node with the release that the "
            "others have"
        )
