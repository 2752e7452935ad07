"""Database access that the tasks backend and the cache share."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from django.core.exceptions import ImproperlyConfigured

import velocity

T = TypeVar("T")

RESENDS = 3


def checked_url(setting: str, url: Any) -> str:
    """The error does not quote the value, which may have a token."""
    if not isinstance(url, str) or "://" not in url:
        raise ImproperlyConfigured(f"{setting} must be a URL, such as 'velocity:///var/lib/app'")
    return url


def check_options(setting: str, options: Mapping[str, Any], known: Sequence[str]) -> None:
    for name in options:
        if name not in known:
            raise ImproperlyConfigured(
                f"unknown option {name!r} in {setting}. Expected one of {', '.join(known)}"
            )


def resend(write: Callable[..., T], *args: Any, **kwargs: Any) -> T:
    """Make an idempotent write, and repeat it if the owner dies before it replies."""
    for _ in range(RESENDS):
        try:
            return write(*args, **kwargs)
        except velocity.UnavailableError as error:
            if error.outcome != "unknown":
                raise
    return write(*args, **kwargs)
