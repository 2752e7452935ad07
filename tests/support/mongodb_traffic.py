"""Observes what queries transfer from MongoDB."""

from __future__ import annotations

import contextlib
from unittest import mock

from velocity.py.mongodb.client.commands import Commands


@contextlib.contextmanager
def received():
    """Yield a list that collects the documents of all cursors' replies during the block."""
    documents, succeeded = [], Commands.succeeded

    def observed(self, event):
        cursor = event.reply.get("cursor", {})
        if not cursor.get("ns", "").endswith("catalog"):
            documents.extend(cursor.get("firstBatch") or cursor.get("nextBatch") or ())
        succeeded(self, event)

    with mock.patch.object(Commands, "succeeded", observed):
        yield documents
