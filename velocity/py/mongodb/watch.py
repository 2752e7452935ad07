"""Watches: the change streams of one backend."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from velocity.py.api.backend import unsupported
from velocity.py.embedded.watch import Watch
from velocity.py.mongodb.source import Source
from velocity.py.records.change_event import ChangeEvent


class Watches:
    def open(
        self, source: Source, filter: Mapping[str, Any] | None, since: int | ChangeEvent | None
    ) -> Watch:
        raise unsupported("watch")

    def close(self) -> None:
        pass
