"""Protocol versions of the messages between nodes and of the log entries.

Clusters are upgraded node by node, so a release also supports older versions. Two nodes use the
newest version that both support. Entries are written in the newest version that all members can
read, which the configuration records (`Members.version`).

Any change that an older node would decode or evaluate differently requires a new version
(capabilities.py). Handshakes and configuration entries are not versioned: they may only gain
fields.
"""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from velocity._core.errors import ConfigError
from velocity.py.cluster.raft import capabilities, entries, messages


class Codec(NamedTuple):
    """The codec of one protocol version. `entries.unpack` decodes the entries of all versions."""

    pack: Callable[[messages.Message], bytes]
    unpack: Callable[[bytes], messages.Message]
    pack_batch: Callable[[entries.CallBatch], bytes]


CODECS = dict.fromkeys(capabilities.RELEASES, Codec(messages.pack, messages.unpack, entries.pack))


def supported_versions() -> list[int]:
    """Return the oldest and the newest version that this release supports."""
    return [min(CODECS), max(CODECS)]


def max_version_of(info: Mapping[str, Any]) -> int:
    """Return the newest version in a node's info, or 1 if it has reported none yet."""
    return int(info.get("speaks", [1, 1])[1])


def common_version(info: Mapping[str, Any], log_version: int | None) -> int | None:
    """Return the newest version that both this release and a peer support.

    Returns None if there is none, or if either lacks the version of the cluster's log.
    """
    oldest = max(min(CODECS), info["speaks"][0])
    newest = min(max(CODECS), info["speaks"][1])
    return newest if oldest <= (log_version or oldest) <= newest else None


def describe_range(oldest: int, newest: int) -> str:
    """Format a range of versions for an error message."""
    return f"version {newest}" if oldest == newest else f"versions {oldest} to {newest}"


def check_version(version: int) -> None:
    """Raise ConfigError if this release does not support the version of the cluster's log."""
    if version not in CODECS:
        raise ConfigError(
            f"the cluster uses protocol version {version}, but this release supports only "
            f"{describe_range(*supported_versions())}. Start this node with the same release as "
            "the other nodes"
        )
