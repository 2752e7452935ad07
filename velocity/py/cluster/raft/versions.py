"""The protocol version of the messages between nodes and of new log entries.

A node speaks one version. The configuration records that of the log (`Members.version`), and a
leader raises it before it accepts a proposal.

A change that another node would decode or evaluate differently gets the next version and one gate:
the call is refused until all nodes have it. Handshakes and configuration entries are not versioned:
they may only gain fields.
"""

from velocity._core.errors import ConfigError

VERSION = 4
SPEAKS = [VERSION, VERSION]  # the oldest and the newest, as a handshake announces them


def check_version(version: int) -> None:
    """Raise ConfigError if this release cannot apply a log of this version."""
    if version > VERSION:
        raise ConfigError(
            f"the cluster uses protocol version {version}, but this release supports only version "
            f"{VERSION}. Start this node with the same release as the other nodes"
        )
