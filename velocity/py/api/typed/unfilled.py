"""Reads instances from the documents that an unfinished `evolve` has not reached."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from velocity._core.document import Document
from velocity._core.errors import SchemaError, VelocityError
from velocity.py.api.collection import Collection
from velocity.py.schema.binding import Binding


def instance_reader[T](collection: Collection, binding: Binding[T]) -> Callable[[Document], T]:
    """Return the conversion of whole documents. Only a storage backend has abandoned fills."""
    convert = partial(binding.instance, collection.name)
    if (fill := getattr(collection._backend, "_filled", None)) is None:
        return convert

    def read(document: Document) -> T:
        try:
            return convert(document)
        except SchemaError:
            with suppress(VelocityError):
                parts = document.id, document.version, fill(collection, document), document.revision
                return binding.read(collection.name, *parts)
            raise

    return read
