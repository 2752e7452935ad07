"""The adapter's steps on a cluster node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity.py.cluster.spanning import SpanningTransaction
from velocity.py.colonyos.storage.step import Step


class ClusterStep(Step, SpanningTransaction):
    """A step over collections of several consistency levels."""

    def peek(
        self, collection: str, filter: Mapping[str, Any], fields: list[str], sort: str | None = None
    ) -> Document | None:
        """Read this node's replica, which the step's other reads have brought up to date."""
        handle = self._db.collection(collection)
        return handle.find_one(filter, sort, fields=fields, consistency="local")
