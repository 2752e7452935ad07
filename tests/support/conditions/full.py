"""full: reads and deletes run after the database has refused even the smallest document.

The memory modes reach max_memory. The others fill a small file system, which requires the right to
mount one: run as root, or under `unshare --user --map-root-user --mount`.
"""

import ctypes
import errno
import os
import random
import shutil
import sys
from itertools import count

import pytest

import velocity
from support.conditions.condition import WithOwnCollection
from support.proxies import without_proxies
from support.waiting import eventually
from velocity.py.api.methods import METHODS, Access

MAX_MEMORY, SPACIOUS = 16 << 20, 1 << 30
FIRST_FILL, NEXT_FILL = 4 << 20, 256 << 10  # bytes that are free when the disk begins to fill
INCOMPRESSIBLE = random.Random(1).randbytes(1 << 18)
MS_REMOUNT, MNT_DETACH = 32, 2  # <sys/mount.h>

REMOVALS = {
    *("__delitem__", "clear", "delete", "delete_many", "delete_where", "drop_collection"),
    *("drop_index", "find_one_and_delete", "pop", "popitem"),
}
READS = {name for name, method in METHODS.items() if method.access is Access.READ}
OF_OTHER_HANDLES = {
    *("__next__", "contains", "fetchmany", "next"),
    *("cancel", "counts", "locked", "oldest_age", "purge"),
    *("list", "paused", "paused_topics", "resume", "schedules", "settings", "topics", "unschedule"),
}
# health reports the condition, and a watch without a log reserves memory for future changes.
MUST_WORK = READS - {"health", "watch"} | REMOVALS | OF_OTHER_HANDLES


def in_memory(settings):
    return settings["storage_mode"].startswith("memory")


def mount(path, size, flags=0):
    options = f"size={size}".encode()
    return not ctypes.CDLL(None).mount(b"none", os.fsencode(path), b"tmpfs", flags, options)


class Full(WithOwnCollection):
    """Any other call first gets space again."""

    lacks = WithOwnCollection.lacks | {"history", "space"}
    _is_full = False

    @classmethod
    def modes_of(cls, backend):
        """Nodes reach max_memory. tests/cluster/test_full_cluster.py fills their disks."""
        return ("memory-first",) if "single_node" in backend.lacks else backend.modes

    @staticmethod
    def prepare(settings):
        if in_memory(settings):
            return settings | {"max_memory": MAX_MEMORY}
        os.makedirs(path := settings["data_dir"], exist_ok=True)
        if not (os.path.ismount(path) or sys.platform == "linux" and mount(path, SPACIOUS)):
            pytest.skip("cannot mount a small file system on this machine")
        return settings

    @staticmethod
    def discard(path):
        if os.path.ismount(path):
            assert not ctypes.CDLL(None).umount2(os.fsencode(path), MNT_DETACH)

    def open(self):
        db = super().open()
        self._own = without_proxies(self.owner).create_collection(self.OWN, if_not_exists=True)
        self._ids = map(str, count(len(self._own)))
        return db

    def impose(self, proxy, name):
        if not self.could_overrun_a_watch:
            self.fill()
        return self._is_full

    def fill(self):
        if not in_memory(self.settings) and not self._is_full:
            path, free = self.settings["data_dir"], NEXT_FILL if len(self._own) else FIRST_FILL
            eventually(lambda: mount(path, shutil.disk_usage(path).used + free, MS_REMOUNT))
        self._is_full = True
        room = MAX_MEMORY
        if not in_memory(self.settings):  # a compaction may free any part of the file system
            room = max(room, shutil.disk_usage(self.settings["data_dir"]).total)
        for size in (1 << bits for bits in range(18, 1, -2)):
            with pytest.raises((velocity.MemoryLimitError, velocity.StorageError)) as refusal:
                for _ in range(room // size + 1):
                    self._add(size)
            assert in_memory(self.settings) or refusal.value.errno == errno.ENOSPC

    def _add(self, size):
        self._own.put(next(self._ids), {"bytes": INCOMPRESSIBLE[:size]})

    def close(self):
        """Make space."""
        if self._is_full and in_memory(self.settings):
            self._own.clear()
        elif self._is_full:
            assert mount(self.settings["data_dir"], SPACIOUS, MS_REMOUNT)
            self._add(8192)  # which restores its health
        self._is_full = False

    def must_work(self, name):
        """Without a log, the first search reserves memory as a watch does."""
        allocates = name == "search" and self.settings["storage_mode"] == "memory-only"
        return name in MUST_WORK and not allocates

    def before_call(self, proxy, name, arguments):
        writes = name == "aggregate" and not METHODS[name].only_reads(arguments)
        if self.must_work(name) and not writes:
            super().before_call(proxy, name, arguments)
        else:
            self.close()
