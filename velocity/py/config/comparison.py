"""Compares the settings that a handle requests with those of a database that is already open."""

from collections.abc import Iterable
from enum import Enum

from velocity.py.config.settings import Config


def passed(config: Config, names: Iterable[str]) -> list[str]:
    """Return those of these settings that the caller has not left at their defaults."""
    defaults = Config(config.data_dir)
    return [
        name
        for name in names
        if getattr(config, name) != getattr(defaults, name)
        or (name == "cache_size" and config._has_cache_size)
    ]


def differences(current: Config, requested: Config, names: Iterable[str]) -> str:
    """Describe those of these settings that differ. The result is empty if none does."""
    return ", ".join(
        f"{name}={ours!r} (requested {theirs!r})"
        for name in names
        if (ours := _value(current, name)) != (theirs := _value(requested, name))
    )


def _value(config: Config, name: str) -> object:
    """Return a setting's value as a caller would write it."""
    value = config._cache_limit if name == "cache_size" else getattr(config, name)
    return value.value if isinstance(value, Enum) else value
