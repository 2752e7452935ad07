"""StorageJobStore: the queue of a collection in a StorageBackend."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from velocity._core.errors import VelocityError
from velocity.py.api.queue.records import ClaimRequest, Taken
from velocity.py.api.queue.store import JobStore

if TYPE_CHECKING:
    from velocity.py.external.handle import StorageCollection


class StorageJobStore(JobStore):
    """Purges before it searches, because a worker that finds only expired jobs writes nothing."""

    jobs: StorageCollection

    def take(self, request: ClaimRequest) -> Taken | None:
        self._purge()
        return super().take(request)

    def wait(self, topics: Sequence[str], duration: int) -> int:
        self._purge()
        return super().wait(topics, duration)

    def _purge(self) -> None:
        self.jobs.backend.check_open()
        with suppress(VelocityError):  # the search does not depend on it
            self.jobs.backend._purge_if_due()
