"""Rewrites the command-line options in a message as the keyword arguments of Python."""

from __future__ import annotations

import re

_FLAGS = "auto-id|nest|clean|insert-only|dry-run|no-guess|native-types|schemas"
_WITH_VALUE = (
    "id-field|types|rename|null|decimal|dates|date-format|timezone|on-error|skip-footer|skip|"
    "format|table|member|encoding|separator|quote|escape|header-row|header|range|filter"
)
# The words that follow an option in messages without being its value.
_PROSE = "and|or|to|with|if|for|has|have|must|does|names|cannot|require|requires"
_VALUE = rf"""(?:'[^']*'|"'")+|(?!(?:{_PROSE}) )\S*[^\s.,:]"""
_OPTION = re.compile(rf"(?<!\S)--(?:({_FLAGS})|({_WITH_VALUE})(?:[ =]({_VALUE}))?)(?![\w-])")


def as_keywords(message: str) -> str:
    """Replace `--types a=int` by `types={'a': 'int'}`, and so on."""
    return _OPTION.sub(_keyword, message)


def _keyword(found: re.Match[str]) -> str:
    flag, option, text = found.groups()
    name = (flag or option).replace("-", "_")
    if flag or text is None:
        return f"{name}={'True' if flag else ''}"
    if text[0] == text[-1] == "'" and len(text) > 1:
        text = text[1:-1].replace("'\"'\"'", "'")  # as shlex.quote writes it
    column, equals, value = text.rpartition("=")
    if equals and name in ("types", "rename", "date_format"):
        return f"{name}={{{column!r}: {value!r}}}"
    if name in ("null", "header"):
        return f"{name}={text.split(',')}"
    return f"{name}={text if name in ('skip', 'skip_footer', 'header_row') else repr(text)}"
