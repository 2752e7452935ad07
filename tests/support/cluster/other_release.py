"""`velocity` as a release would be whose nodes speak other versions: the arguments begin with the oldest and the newest.

From version 2 on, messages and entries are squeezed, so that version 1 reads neither.
"""

from __future__ import annotations

import sys
import zlib

from velocity.py.cluster.raft import entries, messages

MARK = b"\xff" * 8  # begins entries; no session is like that

_unpack = entries.unpack


def pack_batch(entry):
    return MARK + zlib.compress(entries.pack(entry))


def unpack_entry(data):
    return _unpack(zlib.decompress(data[8:]) if data.startswith(MARK) else data)


def speak(oldest, newest):
    """Before anything else of the cluster is imported, since others take `unpack` by its name."""
    entries.unpack = unpack_entry
    from velocity.py.cluster.raft.versions import CODECS, Codec

    squeezed = Codec(
        lambda message: zlib.compress(messages.pack(message)),
        lambda data: messages.unpack(zlib.decompress(data)),
        pack_batch,
    )
    first = CODECS.copy()
    CODECS.clear()
    CODECS.update({version: first.get(version, squeezed) for version in range(oldest, newest + 1)})


if __name__ == "__main__":
    speak(*map(int, sys.argv[1:3]))
    from velocity.py.cli import main

    sys.exit(main(sys.argv[3:]))
