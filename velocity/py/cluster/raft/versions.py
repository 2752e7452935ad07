"""The protocol version of the messages between nodes and of new log entries.

Messages and entries have the format of VERSION. The configuration records the version of the log
(`Members.version`). A leader raises it to VERSION before it accepts a proposal, and to NEWEST once
all members have reported that.

A change that another node would decode or evaluate differently gets the next version and one gate:
the call is refused until all nodes have it. Handshakes and configuration entries are not versioned:
they may only gain fields.
"""

from velocity._core.errors import ConfigError

VERSION, NEWEST = 4, 5
SPEAKS = [VERSION, NEWEST]  # as a handshake announces them


def check_version(version: int) -> None:
    """Raise ConfigError if this release cannot apply a log of this version."""
    if version > NEWEST:
        raise ConfigError(
            f"the cluster uses protocol version {version}, but this release supports none above "
            f"{NEWEST}. Start this node with the same release as the other nodes"
        )
