"""Gives one call an implicit snapshot of several collections."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

from velocity.py.api.collection import Collection
from velocity.py.api.handles import ProxyCollection


@contextmanager
def one_state(
    collections: Iterable[Collection], idles: bool = False
) -> Iterator[dict[str, Collection]]:
    """Yield handles of these collections, by name, whose reads all see one state.

    Each part of a cluster node has its own state, since no batch spans two of them. `idles` is as
    for `Collection._one_state`.
    """
    parts: dict[int, list[Collection]] = {}
    for each in collections:
        while type(each) is ProxyCollection:
            each = each._inner
        parts.setdefault(id(each._backend), []).append(each)
    with ExitStack() as states:
        handles = {}
        for first, *others in parts.values():
            names = [each.name for each in others]
            handles[first.name] = state = states.enter_context(first._one_state(names, idles))
            handles.update({name: state._sibling(name) for name in names})
        yield handles
