"""Small volumes for the nodes of a cluster. Mounting them requires root, or `unshare -rm`."""

import contextlib
import itertools
import os
import shutil
import sys

import pytest

import velocity
from support.conditions.full import MS_REMOUNT, Full, mount
from support.waiting import eventually
from velocity.py.cluster.state.operations import WRITE_MATCHES
from velocity.py.wire.values import encoded

MIB = 1 << 20
_numbers = itertools.count()


@contextlib.contextmanager
def volumes(directory, *sizes):
    """Mount file systems of these sizes in MiB on the subdirectories n1, n2, ..."""
    with contextlib.ExitStack() as stack:
        for number, size in enumerate(sizes, 1):
            (path := directory / f"n{number}").mkdir()
            if sys.platform != "linux" or not mount(path, size * MIB):
                pytest.skip("cannot mount a small file system on this machine")
            stack.callback(Full.discard, path)
        yield


def resize(path, size):
    assert mount(path, size, MS_REMOUNT)


def used_part(path):
    usage = shutil.disk_usage(path)
    return usage.used / usage.total


def incompressible(count, size=16 << 10):
    """Return so many documents, by new ids."""
    return {f"d{next(_numbers)}": {"data": os.urandom(size)} for _ in range(count)}


def fill(put_many, size=16 << 10, counts=(32, 4, 1)):
    """Write until even one document is refused. Return the number that were stored."""
    stored = 0
    for count in counts:
        with pytest.raises(velocity.StorageError, match="reserve"):
            for _ in range(512 * MIB // (count * size)):
                put_many(incompressible(count, size))
                stored += count
    return stored


def load(db, mebibytes, name="files"):
    files = db.create_collection(name, consistency="strong")
    for _ in range(2 * mebibytes):
        files.put_many(incompressible(32))
    return files


def accepts_again(collection):
    def put():
        with contextlib.suppress(velocity.StorageError):
            collection.put_many(incompressible(64))
            return True

    eventually(put)


def write_matches(collection, filter, update):
    """Return the call that release 0.3.0 proposes for `update_where`, without any admission."""
    args = [[collection.name, collection._number], filter, update]
    return encoded({"method": WRITE_MATCHES, "args": args, "collections": [collection.name]})
