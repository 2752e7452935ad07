"""Attaches a staleness to the results of reads at a weaker level than their collection's."""

from typing import Any, NamedTuple

from velocity._core.document import Document, _copied
from velocity._core.engine import QueryResult


class Stale(NamedTuple):
    """A result and its staleness, as sent to a client, which passes them to `stale`."""

    seconds: float
    found: Any


def stale(seconds: float, found: Any) -> Any:
    """Return `found` with this `staleness` on each document and on a query result."""
    if not seconds:
        return found
    if type(found) is Document:
        fields = found.to_dict
        return _copied(found.id, fields(), found.version, found._times, fields(), seconds)
    if type(found) is list:
        return [stale(seconds, each) if type(each) is Document else each for each in found]
    if type(found) is QueryResult:
        found.documents[:] = stale(seconds, found.documents)
        found._documents_changed()
        found._set_staleness(seconds)
    return found
