"""Parses JSON arguments, and keeps the digits of their numbers for fields that hold decimals."""

import json
from typing import Any

from velocity.py.tools.formats.json_arguments import load_argument, load_object


class FloatLiteral(float):
    """A number that was written with a fraction or an exponent, and its text."""

    text: str

    def __init__(self, text: str) -> None:
        self.text = text


def parse_argument(text: str) -> Any:
    """Like `load_argument`, with a `FloatLiteral` for each such number."""
    load_argument(text)  # validates
    return json.loads(text, parse_float=FloatLiteral)


def parse_object(text: str, subject: str) -> dict[str, Any]:
    """Like `load_object`, with a `FloatLiteral` for each such number."""
    load_object(text, subject)  # validates
    parsed: dict[str, Any] = json.loads(text, parse_float=FloatLiteral)
    return parsed


def with_floats(value: Any) -> Any:
    """Replace each `FloatLiteral` by a plain float."""
    if isinstance(value, list):
        return [with_floats(item) for item in value]
    if isinstance(value, dict):
        return {name: with_floats(item) for name, item in value.items()}
    return float(value) if isinstance(value, FloatLiteral) else value
