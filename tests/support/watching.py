"""Helpers to compare the events of a watch, and to rebuild a collection from them."""

from collections.abc import Iterable

from support.waiting import DEADLINE
from velocity import ChangeEvent, Watch


def take(watch: Watch, count: int) -> list[ChangeEvent]:
    """The next `count` events, waiting for them."""
    return [watch.next(DEADLINE) for _ in range(count)]


def drain(watch: Watch) -> list[ChangeEvent]:
    """Return all events that are available without waiting."""
    events = []
    while event := watch.next(0):
        events.append(event)
    return events


def plain(events: Iterable[ChangeEvent]) -> list[tuple[str, str, dict | None, int]]:
    return [(e.kind, e.id, e.document and e.document.to_dict(), e.version) for e in events]


def places(events: Iterable[ChangeEvent]) -> list[tuple[int, int]]:
    """Return the log positions of the events, and assert that they are strictly increasing."""
    found = [(event.sequence, event.position) for event in events]
    assert found == sorted(set(found))
    return found


def replay(events: Iterable[ChangeEvent]) -> dict[str, tuple[int, dict]]:
    """Return id -> (version, fields) after the events, like support.store.contents.

    Each event must be consistent with the previous one.
    """
    state: dict[str, tuple[int, dict]] = {}
    for event in events:
        before = state.pop(event.id, None)
        if event.document is None:
            assert before is not None and before[0] == event.version, event
            continue
        assert event.document.id == event.id and event.document.version == event.version
        assert event.version == (before[0] + 1 if before and event.kind == "update" else 1), event
        state[event.id] = (event.version, event.document.to_dict())
    return state
