"""Observes what queries transfer from MongoDB."""

import contextlib
from types import SimpleNamespace
from unittest import mock

import bson

from velocity.py.mongodb.client.commands import Commands


@contextlib.contextmanager
def received():
    """Yield a list that collects the documents of all cursors' replies during the block."""
    documents, succeeded = [], Commands.succeeded

    def observed(self, event):
        cursor = event.reply.get("cursor", {})
        if not cursor.get("ns", "").endswith(("catalog", "admin.$cmd.aggregate")):
            documents.extend(cursor.get("firstBatch") or cursor.get("nextBatch") or ())
        succeeded(self, event)

    with mock.patch.object(Commands, "succeeded", observed):
        yield documents


@contextlib.contextmanager
def exchanged(catalog=False):
    """Yield the `names` of all threads' commands, and the `sizes` of those and of their replies.

    `concerns` has their read concerns. Without `catalog`, its reads are left out, because some are
    periodic.
    """
    seen = SimpleNamespace(names=[], sizes=[], concerns=set())
    started, succeeded = Commands.started, Commands.succeeded

    def sent(self, event):
        if catalog or not event.command.get("find", "").endswith("catalog"):
            seen.names.append(event.command_name)
            seen.concerns.add(event.command.get("readConcern", {}).get("level"))
            seen.sizes.append(len(bson.encode(event.command)))
        started(self, event)

    def replied(self, event):
        if catalog or not event.reply.get("cursor", {}).get("ns", "").endswith("catalog"):
            seen.sizes.append(len(bson.encode(event.reply)))
        succeeded(self, event)

    with mock.patch.multiple(Commands, started=sent, succeeded=replied):
        yield seen
