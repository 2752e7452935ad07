"""A model of the disk under a data directory: its current contents, and the durable part of them.

The engine reports each file operation before and after it runs (engine.file_watch). For each file,
a Disk keeps every version since the last successful sync. For the directory, it keeps the entries
as of the last sync and the changes since. Mapped files change without a system call, so they are
read again at every event.
"""

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from velocity._core import engine

UNCHANGING = ("read", "map")  # calls that change nothing


@dataclass
class File:
    """One file, regardless of its name.

    `versions` has its contents since the last sync: the first is durable and the last is current.
    """

    versions: list[bytes] = field(default_factory=lambda: [b""])
    dropped: int = 0  # the number of earlier versions
    mapped: bool = False  # may change without a system call


@dataclass(frozen=True)
class Image:
    """A snapshot of a disk.

    `contents` maps each file number to its contents since the last sync. `live` and `durable` map
    names to file numbers. `pending` has the directory's changes since its last sync, in order. Each
    change is atomic, and maps names to file numbers, or to None for a removal.
    """

    contents: dict[int, tuple[bytes, ...]]
    live: dict[str, int]
    durable: dict[str, int]
    pending: tuple[dict[str, int | None], ...]

    def files(self) -> dict[str, bytes]:
        """Return the files as the operating system has them, which is what kill -9 leaves."""
        return {name: self.contents[number][-1] for name, number in self.live.items()}


def synced(files: dict[str, bytes]) -> Image:
    """Return an image in which all these files are durable."""
    names = {name: number for number, name in enumerate(sorted(files))}
    return Image({number: (files[name],) for name, number in names.items()}, names, names, ())


def write_files(directory: Path, files: dict[str, bytes]) -> None:
    directory.mkdir()
    for name, data in files.items():
        (directory / name).write_bytes(data)


class Disk:
    """Watches one directory.

    Several disks can be active at once. on_call(point, name, done) is called after the model is
    updated.
    """

    def __init__(self, directory: Path, image: Image | None = None) -> None:
        self.directory = directory
        self.on_call: Callable[[str, str, bool], object] = lambda point, name, done: None
        self.on_compaction: Callable[[], None] = lambda: None  # called in each pass
        self.errors: list[tuple[str, str, int]] = []  # calls that failed: point, name, errno
        image = image or synced({})
        self._files = {n: File(list(versions)) for n, versions in image.contents.items()}
        self._live = dict(image.live)
        self._durable = dict(image.durable)
        self._pending = list(image.pending)
        self._pending_dropped = 0  # the number of earlier changes
        # For each sync in progress: how many versions or changes it covers, counted from the start.
        self._begun: dict[tuple[int, str, str], int] = {}
        self._last: Image | None = None  # once it is no longer watched
        self._lock = threading.RLock()

    def image(self) -> Image:
        with self._lock:
            if self._last is not None:
                return self._last
            self._look()
            contents = {number: tuple(file.versions) for number, file in self._files.items()}
            live, durable = dict(self._live), dict(self._durable)
            return Image(contents, live, durable, tuple(self._pending))

    def end(self) -> None:
        """Freeze the image. Syncs are no longer reported, so later writes must not appear in it."""
        with self._lock:
            self._last = self.image()

    # --- what a call does -----------------------------------------------------------------------

    def called(self, point: str, path: str, to: str | None, done: bool, error: int) -> None:
        if point == "compaction":
            self.on_compaction()
            return
        name = os.path.basename(path)
        if error:
            self.errors.append((point, name, error))
        if name == "LOCK":
            return
        with self._lock:
            if self._last is not None:
                return  # the call began while it was watched
            if point not in UNCHANGING:
                self._look(name)
            if not done:
                self._begin(point, name)
            elif not error:
                self._end(point, name, to)
            elif point == "open":
                self._opened(name)
        self.on_call(point, name, done)

    def _begin(self, point: str, name: str) -> None:
        if point == "sync":
            file = self._files[self._live[name]]
            covered = file.dropped + len(file.versions)
        elif point == "sync_directory":
            covered = self._pending_dropped + len(self._pending)
        else:
            return
        self._begun[threading.get_ident(), point, name] = covered

    def _end(self, point: str, name: str, to: str | None) -> None:
        covered = self._begun.pop((threading.get_ident(), point, name), 0)
        if point == "open":
            self._opened(name)
        elif point == "map":
            self._files[self._live[name]].mapped = True
        elif point == "sync":
            file = self._files[self._live[name]]
            count = max(covered - 1 - file.dropped, 0)
            del file.versions[:count]
            file.dropped += count
        elif point == "sync_directory":
            count = max(covered - self._pending_dropped, 0)
            for change in self._pending[:count]:
                apply_change(self._durable, change)
            del self._pending[:count]
            self._pending_dropped += count
            self._forget()
        elif point == "rename":
            assert to is not None
            self._change({os.path.basename(to): self._live[name], name: None})
        elif point == "remove" and name in self._live:
            self._change({name: None})

    def _opened(self, name: str) -> None:
        if name not in self._live and (self.directory / name).exists():
            number = max(self._files, default=0) + 1
            self._files[number] = File()
            self._change({name: number})
            self._look(name)

    def _change(self, change: dict[str, int | None]) -> None:
        self._pending.append(change)
        apply_change(self._live, change)

    def _forget(self) -> None:
        """Drop files that no name refers to, either now or after a crash."""
        kept = {*self._live.values(), *self._durable.values()}
        kept.update(n for change in self._pending for n in change.values() if n is not None)
        for number in set(self._files) - kept:
            del self._files[number]

    def _look(self, called: str = "") -> None:
        """Read the files that may have changed. A file is read before it is removed."""
        for name, number in self._live.items():
            file = self._files[number]
            if file.mapped or name == called:
                try:
                    data = (self.directory / name).read_bytes()
                except FileNotFoundError:
                    continue  # just removed; the end of that call is not reported yet
                if data != file.versions[-1]:
                    file.versions.append(data)


def apply_change(names: dict[str, int], change: dict[str, int | None]) -> None:
    for name, number in change.items():
        if number is None:
            names.pop(name, None)
        else:
            names[name] = number


@contextmanager
def watched(disk: Disk) -> Iterator[Disk]:
    """Report the engine's file operations in the disk's directory to the disk, during the block."""
    root = str(disk.directory)
    before = engine_watcher[0]

    def watcher(point: str, path: str, to: str | None, done: bool, error: int) -> None:
        if path == root or os.path.dirname(path) == root:
            disk.called(point, path, to, done, error)
        elif path == os.path.dirname(root) and done and error:  # the parent's sync
            disk.errors.append((point, path, error))
        elif before is not None:
            before(point, path, to, done, error)

    engine_watcher[0] = watcher
    engine.file_watch(watcher, "compaction", True)
    try:
        yield disk
    finally:
        disk.end()
        engine_watcher[0] = before
        engine.file_watch(before, "compaction", True)


engine_watcher: list[Callable[[str, str, str | None, bool, int], None] | None] = [None]
