"""Request: what an endpoint gets."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from velocity.py.api.database import VelocityDB
from velocity.py.console.sampler import Sampler
from velocity.py.console.subject import Subject
from velocity.py.formats.errors import InputError
from velocity.py.server.permissions import Permissions


@dataclass(frozen=True)
class Request:
    """An authenticated request. Its subject stays the same if the source attaches again."""

    path: str
    parameters: Mapping[str, str]
    permissions: Permissions
    sampler: Sampler
    subject: Subject

    @property
    def db(self) -> VelocityDB:
        return self.subject.db

    def integer(self, name: str, default: int) -> int:
        """Return a parameter that is a count. Raises InputError."""
        text = self.parameters.get(name, "") or str(default)
        if not (text.isascii() and text.isdigit() and len(text) < 10):
            raise InputError(f"{name} must be an integer from 0 to 999999999, got {text!r:.80}")
        return int(text)
