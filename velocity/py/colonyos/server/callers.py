"""Collects the signers of requests, so that one periodic write records all their heartbeats."""

KEPT_MAX = 100_000  # ids during an outage; anyone can sign with a new key


class Callers:
    """Used only on the event loop."""

    def __init__(self) -> None:
        self._ids: set[str] = set()

    def add(self, id: str) -> None:
        self._ids.add(id)

    def take(self) -> set[str]:
        ids, self._ids = self._ids, set()
        return ids

    def put_back(self, ids: set[str]) -> None:
        """Keep ids whose heartbeats could not be written."""
        if len(ids) <= KEPT_MAX:
            self._ids |= ids
