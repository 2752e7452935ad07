"""Spells the options that messages name: as flags, or as the keyword arguments of Python."""

import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar

Value = str | int | list[str] | Mapping[str, str]

_uses_keywords = ContextVar("uses_keywords", default=False)


@contextmanager
def keyword_spelling() -> Iterator[None]:
    """Spell options as keyword arguments in the messages that are built within the block."""
    token = _uses_keywords.set(True)
    try:
        yield
    finally:
        _uses_keywords.reset(token)


def option(name: str, value: Value | None = None) -> str:
    """Return an option as the user would type it, such as `--header-row 3` or `header_row=3`.

    Args:
        name: Its keyword.
        value: Its value in Python, which is True for a switch. None names only the option.
    """
    if _uses_keywords.get():
        return f"{name}=" if value is None else f"{name}={value!r}"
    flag = f"--{name.replace('_', '-')}"
    if value is None or value is True:
        return flag
    text = _argument(value)
    is_mark = text in (",", ".")  # which would read as part of the sentence
    word = repr(text) if is_mark else shlex.quote(text)
    resembles_flag = text.startswith("-") and text != "-"
    return f"{flag}={word}" if resembles_flag else f"{flag} {word}"


def option_problem(name: str, problem: str) -> str:
    """Return a message that has an option as its location prefix."""
    return f"{name if _uses_keywords.get() else option(name)}: {problem}"


def _argument(value: Value) -> str:
    if isinstance(value, Mapping):
        return ",".join(f"{column}={each}" for column, each in value.items())
    return ",".join(value) if isinstance(value, list) else str(value)
