"""Waiting for background work: poll the condition itself, until a generous deadline."""

from __future__ import annotations

import inspect
import time
from collections.abc import Callable
from datetime import datetime, timezone

# Seconds. It catches what hangs, and is far above what a loaded machine or a sanitizer needs.
DEADLINE = 180


def eventually(condition: Callable[[], object], every: float = 0.005):
    """Poll until condition() is true, and return its result. Fails after DEADLINE seconds."""
    end = time.monotonic() + DEADLINE
    while not (result := condition()):
        if time.monotonic() > end:
            raise AssertionError(f"still {result!r} after {DEADLINE} s: {_source(condition)}")
        time.sleep(every)
    return result


def _source(condition: Callable[[], object]) -> str:
    try:
        return inspect.getsource(condition).strip()
    except (OSError, TypeError):
        return repr(condition)


def after_expiry(expires: datetime, call: Callable[[], object]):
    """Call again and again until a call began after the instant `expires`; its result must hold for ever."""
    while True:
        began = datetime.now(timezone.utc)
        result = call()
        if began > expires:
            return result
        time.sleep(0.001)
