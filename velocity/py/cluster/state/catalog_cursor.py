"""Finds the collections that catalog changes have involved, without reading the others."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from velocity._core.engine import CollectionBase, Engine, catalog_version, changed_names
from velocity._core.errors import NotFoundError
from velocity.py.embedded.copies import COPY_PREFIX


class CatalogCursor:
    """A position in the catalog changes of an open engine. A new one precedes all collections."""

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self._version: int | None = None

    @property
    def is_current(self) -> bool:
        return self._version == catalog_version(self.engine)

    @contextmanager
    def advancing(self, known: Iterable[str]) -> Iterator[list[str]]:
        """Yield the names that were created, dropped or redefined, in order. If the block succeeds,
        move past those changes.

        Args:
            known: The names of which the caller has a record. If the changes are no longer
                available, these are yielded with all existing ones.
        """
        version, names = changed_names(self.engine, self._version)
        if names is None:
            names = {*known, *self.engine.list_collections()}
        yield sorted(name for name in names if not name.startswith(COPY_PREFIX))
        self._version = version


def find_collection(engine: Engine, name: str) -> CollectionBase | None:
    try:
        return CollectionBase(engine, name)
    except NotFoundError:
        return None
