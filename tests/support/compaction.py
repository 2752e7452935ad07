"""Slows compaction down, and finds what it has left of a document."""

import time
from contextlib import contextmanager, suppress

from velocity._core import engine

ID, INDEXED, PLAIN = SECRETS = ("Zq7vXw41pLm9", "Yh3nRt82kBd5", "Wc5jGs96fNa2")


def traces(directory):
    found = set()
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            data = path.read_bytes() if path.is_file() else b""
            found |= {(secret, path.suffix) for secret in SECRETS if secret.encode() in data}
    return found


@contextmanager
def slow_compaction(seconds=0.001, part=""):
    """Delay each read of the files whose path contains `part`."""
    engine.file_watch(lambda _, path, *__: part in path and time.sleep(seconds), "read")
    try:
        yield
    finally:
        engine.file_watch(None)
