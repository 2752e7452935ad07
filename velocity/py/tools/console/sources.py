"""Where the console gets its database: from this process, or by attaching to it again and again."""

import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from velocity._core.errors import VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.client.remote import RemoteBackend
from velocity.py.tools.console.attachment import Attachment
from velocity.py.tools.console.subject import Subject
from velocity.py.tools.formats.errors import InputError

RETRY_MAX = 15.0  # seconds between attempts to reach an owner that accepts no connections


class Source:
    """A database that this process has opened, and closes itself."""

    def __init__(self, db: VelocityDB) -> None:
        self.subject = Subject(Attachment(db))

    def maintain(self) -> None:
        """Called before each sample."""

    def recover(self, peers: list[str]) -> None:
        """Called after a failed sample, with the last known addresses of the other nodes."""

    def successor(self, failed: Subject) -> Subject | None:
        """Return the subject that replaces one whose owner has exited, if there is one."""
        return None


class AttachedSource(Source):
    """A database in whichever process runs it."""

    def __init__(self, attach: Callable[[str | None], Attachment], address: str | None) -> None:
        """Raises as `attach` does.

        Args:
            attach: Attaches to another node's address, or for None to the database itself.
            address: The address of the database, or None for a data directory.
        """
        self._attach, self._address, self._closed = attach, address, False
        self._lock = threading.RLock()  # held to replace the subject
        self._adopt(attach(None))

    def _adopt(self, attachment: Attachment) -> None:
        if isinstance(backend := attachment.db._backend, RemoteBackend):
            backend.pool.waits_for_start = False  # an outage is reported, and then recovered from
        self.subject = Subject(attachment)
        if self._closed:  # while the sampler was attaching
            attachment.db.close()
            return
        self._inode = self._directory_inode()
        self._owner: str | None = None  # the last reason why it was not reached
        self._retry_at, self._pause = 0.0, 1.0

    def _directory_inode(self) -> int | None:
        if self.subject.attachment.follows:
            with suppress(OSError):
                return os.stat(str(self.subject.db.config.data_dir)).st_ino
        return None

    def close(self) -> None:
        self._closed = True
        self.subject.db.close()

    def maintain(self) -> None:
        with self._lock:
            self._follow()

    def _follow(self) -> None:
        """While following files, notice a new owner, and a directory that was replaced."""
        followed = self.subject.attachment
        if not followed.follows or followed.db.closed:
            return
        if self._directory_inode() != self._inode or not followed.db.health().ok:
            followed.db.close()  # first, because handles of one directory share their state
            self._adopt(self._attach(None))
            return
        owner = followed.unavailable()
        if owner != self._owner:
            self._owner, self._retry_at, self._pause = owner, 0.0, 1.0
        if owner is None or time.monotonic() < self._retry_at:
            return
        self._retry_at = time.monotonic() + self._pause
        self._pause = min(2 * self._pause, RETRY_MAX)
        attachment = self._attach(None)
        if attachment.follows:  # queries may be running on the old handle
            attachment.db.close()
            self.subject = Subject(replace(followed, obstacle=attachment.obstacle))
        else:
            self._switch(attachment)

    def recover(self, peers: list[str]) -> None:
        """Attach again. Instead of an unreachable node, use another one of its cluster."""
        choices = []
        if self._address is not None:
            _, separator, credentials = self._address.partition("?")
            choices = [f"velocity://{peer}?{credentials}" if separator else peer for peer in peers]
        for address in [*choices, None]:
            with self._lock, suppress(VelocityError, InputError):  # the sample's error is reported
                self._switch(self._attach(address))
                return

    def successor(self, failed: Subject) -> Subject | None:
        if failed.attachment.directory is None:  # attaching to an address waits for its server
            return None
        with self._lock:
            if self.subject is failed:
                self.recover([])
            return None if self.subject is failed else self.subject

    def _switch(self, attachment: Attachment) -> None:
        previous = self.subject.db
        self._adopt(attachment)
        previous.close()
