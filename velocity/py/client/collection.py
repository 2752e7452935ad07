"""RemoteCollection: a collection of a served database, with the methods of Collection.

Those that are not here are made from the methods of Collection, and call them where the database
is.
"""

from __future__ import annotations

import inspect
from collections.abc import ItemsView, Iterable, Iterator, Mapping, MutableMapping, ValuesView
from itertools import islice
from typing import TYPE_CHECKING, Any, cast

from velocity._core.document import Document
from velocity._core.engine import Engine, QueryResult
from velocity._core.errors import NotFoundError, SchemaError, UnavailableError
from velocity.py.api.methods import COLLECTION
from velocity.py.api.signatures import method_signature
from velocity.py.client.fast_path import METHODS, Documents
from velocity.py.client.scan import RemoteScan
from velocity.py.client.watch import RemoteWatch
from velocity.py.embedded.collection import _REQUIRED, Collection, _Items, _Values
from velocity.py.embedded.watch import Watch
from velocity.py.language.id_field import ID
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.staleness import stale

if TYPE_CHECKING:
    from velocity.py.client.database import RemoteDatabase

CHUNK = 1000  # rows of a table that are sent together


class RemoteCollection(MutableMapping[str, Any]):
    """Documents by id, in another process."""

    def __init__(self, db: RemoteDatabase, name: str, number: int) -> None:
        self._db = db
        self._engine = db._engine  # for what is built on any collection: typed handles, memoize
        self._name = name
        self._number = number  # tells it from others that have had its name
        self._documents = Documents(self)
        self._lease_end = 0.0  # until when the name is taken to be its own

    def __repr__(self) -> str:
        return f"<velocity.Collection {self._name!r}, {self._call('consistency').value}>"

    def __reduce__(self) -> Any:
        raise TypeError(
            f"collection {self._name!r} belongs to a connection and cannot be pickled: "
            f"send {self._db._way} and the name, and open it there"
        )

    @property
    def name(self) -> str:
        """The collection's name."""
        return self._name

    def _call(self, method: str, *args: Any, **kwargs: Any) -> Any:
        return self._db._call(method, self, args, kwargs)

    def _bounds(self, *ends: str | None) -> Any:
        return self._call("_bounds", *ends)

    def __getitem__(self, id: str) -> Document:
        document: Document | None = self.get(id)
        if document is None:
            raise NotFoundError(f"collection {self._name!r} has no document {id!r}")
        return document

    def __setitem__(self, id: str, fields: Any) -> None:
        self._documents.ask("put", (id, fields), {})

    def __delitem__(self, id: str) -> None:
        if not self._documents.ask("delete", (id,), {}):
            raise NotFoundError(f"collection {self._name!r} has no document {id!r}")

    def __contains__(self, id: object) -> bool:
        try:
            return isinstance(id, str) and self.get(id) is not None
        except SchemaError:  # no document can have it
            return False

    def __len__(self) -> int:
        return int(self._call("__len__"))

    def __iter__(self) -> Iterator[str]:
        return RemoteScan(self, b"", None, ids=True)

    def pop(self, id: str, default: Any = _REQUIRED) -> Any:
        """Remove the document and return it. If several ask, one gets it."""
        document = self._call("pop", id, None)
        if document is None and default is _REQUIRED:
            raise NotFoundError(f"collection {self._name!r} has no document {id!r}")
        return default if document is None else document

    def values(self) -> ValuesView[Document]:
        return _Values(self)

    def items(self) -> ItemsView[str, Document]:
        return _Items(self)

    def scan(self, *args: Any, **kwargs: Any) -> Iterator[Document]:
        low, high, reverse, limit = self._call("_begin_scan", *args, **kwargs)
        return RemoteScan(self, low, high, reverse, limit)

    def find(self, *args: Any, **kwargs: Any) -> QueryResult:
        found: QueryResult = self._call("find", *args, **kwargs)
        if not found.has_more:
            return found
        filter = kwargs.get("filter", args[0] if args else None)
        counting = QueryResult(found.documents, True, None, self, filter)  # when it is asked
        return cast(QueryResult, stale(found.staleness, counting))

    def watch(
        self,
        filter: Mapping[str, Any] | None = None,
        since: int | ChangeEvent | None = None,
    ) -> Watch:
        return RemoteWatch(self, filter, since)

    def column(self, path: str, filter: Mapping[str, Any] | None = None) -> Any:
        return self._copied(filter).column(path)

    def to_arrow(
        self, fields: Iterable[str] | None = None, filter: Mapping[str, Any] | None = None
    ) -> Any:
        return self._copied(filter).to_arrow(fields)

    def to_pandas(
        self, fields: Iterable[str] | None = None, filter: Mapping[str, Any] | None = None
    ) -> Any:
        return self._copied(filter).to_pandas(fields)

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        return self.to_arrow().__arrow_c_stream__(requested_schema)

    def put_arrow(self, data: Any, id_field: str = ID, *, timezone: str | None = None) -> int:
        copy = self._empty()
        count = copy.put_arrow(data, id_field, timezone=timezone)
        rows = copy.scan()
        begun = False
        while chunk := [(row.id, row.fields) for row in islice(rows, CHUNK)]:
            try:
                self._documents.ask("put_many", (chunk,), {})
            except UnavailableError as error:
                if begun:
                    raise UnavailableError(f"{error}. Some rows were stored", "unknown") from None
                raise
            begun = True
        return count

    def _empty(self) -> Collection:
        """A collection of this name in this process's memory."""
        engine = Engine()
        engine.create_collection(self._name, 0)
        return Collection(engine, self._name)

    def _copied(self, filter: Mapping[str, Any] | None) -> Collection:
        """The documents that match, in this process's memory."""
        copy = self._empty()
        found = self.scan() if filter is None else self.find(filter)
        copy.put_many((document.id, document.fields) for document in found)
        return copy


def _calls(name: str, method: Any) -> Any:
    """A method that calls the one of this name where the database is."""

    def call(self: RemoteCollection, /, *args: Any, **kwargs: Any) -> Any:
        return self._db._call(name, self, args, kwargs)

    return call


def _asks(name: str, attribute: Any) -> property:
    """A property that asks there for its value."""

    def ask(self: RemoteCollection) -> Any:
        return self._db._call(name, self)

    return property(ask, doc=inspect.getdoc(attribute))


for _name, _method in COLLECTION.items():
    if not callable(_method):
        setattr(RemoteCollection, _name, _asks(_name, _method))
    elif _name not in vars(RemoteCollection):
        setattr(RemoteCollection, _name, METHODS.get(_name) or _calls(_name, _method))
for _name, _call in vars(RemoteCollection).items():
    _method = getattr(Collection, _name, None)
    if not _name.startswith("_") and callable(_method):
        _call.__name__, _call.__qualname__ = _name, f"RemoteCollection.{_name}"
        _call.__doc__ = inspect.getdoc(_method)
        _call.__signature__ = method_signature(_method, first=("self",))
Collection.register(RemoteCollection)
