"""Gives tasks what other threads have done for them."""

from __future__ import annotations

import contextlib
from typing import Any


def finish_futures(loop: Any, results: list[tuple[Any, Any]]) -> None:
    """Give futures of an event loop their results, in one turn of it. Any thread."""
    with contextlib.suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(_finish, results)


def _finish(results: list[tuple[Any, Any]]) -> None:
    for future, result in results:
        if not future.cancelled():
            future.set_result(result)
