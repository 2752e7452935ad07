"""All uses of the private names of Celery and kombu. Check them for each new release of either."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any

from celery.backends.base import KeyValueStoreBackend


class Backend(KeyValueStoreBackend, ABC):  # type: ignore[misc]
    """A key-value backend that receives the state of each result."""

    @abstractmethod
    def _write(self, key: str, value: str | bytes, state: str | None) -> None:
        """Store a serialized value."""

    def _set_with_state(self, key: str, value: str | bytes, state: str | None) -> None:
        self._write(key, value, state)


def result_cache(backend: Any) -> Any:
    """Return the mapping from task ids to the results that a backend has read."""
    return backend._cache


def cache_result(result: Any, meta: dict[str, Any]) -> None:
    result._maybe_set_cache(meta)


def warn_if_eager(backend: Any) -> None:
    backend._ensure_not_eager()


def connect_scheduler(scheduler: Any) -> None:
    scheduler._ensure_connected()


def reset_due_times(scheduler: Any) -> None:
    scheduler._heap = None


def priority_of(channel: Any, message: dict[str, Any]) -> int:
    return int(channel._get_message_priority(message))


def worker_state() -> Any:
    """Return the internal module with `revoked`, `REVOKES_MAX` and `REVOKE_EXPIRES`."""
    from celery.worker import state  # imports the entire worker, which few producers need

    return state
