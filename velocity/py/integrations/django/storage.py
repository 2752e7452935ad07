"""Checks the settings of the tasks backend and the cache."""

from collections.abc import Mapping, Sequence
from typing import Any

from django.core.exceptions import ImproperlyConfigured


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
