"""Runs `velocity` as a release with other cluster protocol versions.

The first two arguments are the oldest and the newest version. In versions beyond those of this
release, messages and entries are compressed, so that this release can read neither.
"""

import sys
import zlib

from velocity.py.cluster.raft import capabilities, entries, messages

MARK = b"\xff" * 8  # prefix of the entries; never a valid session id

_unpack, _with_time = entries.unpack, entries.with_time


def pack_batch(entry):
    return MARK + zlib.compress(entries.pack(entry._replace(version=capabilities.NEWEST_VERSION)))


def unpack_entry(data):
    return _unpack(zlib.decompress(data[8:]) if data.startswith(MARK) else data)


def with_time(data, *times):
    if data.startswith(MARK):
        return MARK + zlib.compress(_with_time(zlib.decompress(data[8:]), *times))
    return _with_time(data, *times)


def speak(oldest, newest):
    """Call this before other cluster modules are imported, because they import these by name."""
    entries.unpack, entries.with_time = unpack_entry, with_time
    from velocity.py.cluster.raft.versions import CODECS, Codec

    compressed = Codec(
        lambda message: zlib.compress(messages.pack(message)),
        lambda data: messages.unpack(zlib.decompress(data)),
        pack_batch,
    )
    first = CODECS.copy()
    CODECS.clear()
    CODECS.update(
        {version: first.get(version, compressed) for version in range(oldest, newest + 1)}
    )


if __name__ == "__main__":
    speak(*map(int, sys.argv[1:3]))
    from velocity.py.tools.cli import main

    sys.exit(main(sys.argv[3:]))
