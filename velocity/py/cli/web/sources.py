"""Where the console gets its database: from this process, or by attaching to it again and again."""

from __future__ import annotations

import argparse
import os
import threading
import time
from contextlib import suppress
from dataclasses import replace

from velocity._core.errors import VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.attachment import Attachment, attach
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.options import address_of_server
from velocity.py.cli.web.subject import Subject
from velocity.py.client.remote import RemoteBackend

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
    """The database that a command's options specify, in whichever process runs it."""

    def __init__(self, options: argparse.Namespace) -> None:
        """Raises as `attach` does."""
        self._options, self._closed = options, False
        self._lock = threading.RLock()  # held to replace the subject
        self._adopt(attach(options))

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
            self._adopt(attach(self._options))
            return
        owner = followed.unavailable()
        if owner != self._owner:
            self._owner, self._retry_at, self._pause = owner, 0.0, 1.0
        if owner is None or time.monotonic() < self._retry_at:
            return
        self._retry_at = time.monotonic() + self._pause
        self._pause = min(2 * self._pause, RETRY_MAX)
        attachment = attach(self._options)
        if attachment.follows:  # queries may be running on the old handle
            attachment.db.close()
            self.subject = Subject(replace(followed, obstacle=attachment.obstacle))
        else:
            self._switch(attachment)

    def recover(self, peers: list[str]) -> None:
        """Attach again. Instead of an unreachable node, use another one of its cluster."""
        choices = []
        if (given := address_of_server(self._options)) is not None:
            _, separator, credentials = given.partition("?")
            for peer in peers:
                address = f"velocity://{peer}?{credentials}" if separator else peer
                choices.append(argparse.Namespace(**vars(self._options) | {"connect": address}))
        for options in [*choices, self._options]:
            with self._lock, suppress(VelocityError, InputError):  # the sample's error is reported
                self._switch(attach(options))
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
