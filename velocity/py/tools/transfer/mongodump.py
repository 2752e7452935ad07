"""Creates the indexes that mongodump lists in NAME.metadata.json, next to NAME.bson."""

import json
import os
import re
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from typing import Any
from zipfile import ZipFile

from velocity._core.errors import QueryError, SchemaError
from velocity.py.language.id_field import ID
from velocity.py.tools.formats.archives import extracted
from velocity.py.tools.formats.compressions import decompressed
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.extended_json import extended_wrappers
from velocity.py.tools.formats.json_text import from_plain
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.transfer.settings import Settings
from velocity.py.tools.transfer.validation import Validation

_SIZE_MAX = 1 << 24
_DUMP = re.compile(r"(.*)\.bson(?:\.\w+)?", re.DOTALL)
_NOT_APPLIED = {
    "expireAfterSeconds": "its documents do not expire. Set a TTL on each of them",
    "collation": "it compares strings exactly, without its collation",
}


def define_indexes(path: str, settings: Settings, validation: Validation) -> Iterator[str]:
    """Define the indexes of a dump, and yield a note for each."""
    name = settings.collection
    if not (settings.is_plain and name and (found := _locate(path, settings.reading.member))):
        return
    indexes, options = _metadata(*found)
    if options:
        yield f"the collection options of the dump are not applied: {', '.join(options):.200}"
    for index in indexes:
        if list(index["key"]) != [ID]:
            outcome = _define(index, name, settings.rename, validation)
            yield f"index {index.get('name')!r:.80} of the dump {outcome}"


def _locate(path: str, member: str | None) -> tuple[str, str | None] | None:
    """Return the file with the metadata of a dump, and its member if that is a zip archive."""
    dump = _DUMP.fullmatch(member or path)
    if dump is None or not os.path.isfile(path):
        return None
    name = f"{dump[1]}.metadata.json"
    if member:
        with ZipFile(path) as archive:
            return (path, name) if name in archive.namelist() else None
    return next(((each, None) for each in (name, f"{name}.gz") if os.path.isfile(each)), None)


def _metadata(path: str, member: str | None) -> tuple[list[dict[str, Any]], list[str]]:
    try:
        with open(path, "rb") as file, ExitStack() as opened:
            content = (member and extracted(file, member, opened)) or (file, path)
            metadata = json.loads(decompressed(*content).read(_SIZE_MAX))
        indexes = [{**each, "key": {**each["key"]}} for each in metadata.get("indexes") or ()]
        return indexes, list({**(metadata.get("options") or {})})
    except (
        InputError,
        OSError,
        ValueError,
        LookupError,
        TypeError,
        AttributeError,
        RecursionError,
    ) as error:
        raise InputError(
            f"{member or path}: cannot read the indexes of the dump: {error}. Repair or remove "
            "this file"
        ) from None


def _define(
    index: dict[str, Any], name: str, rename: Mapping[str, str], validation: Validation
) -> str:
    collection = validation.collection(name)
    try:
        index = from_plain(index, extended_wrappers(Notes([])))
        fields, unique, where = _definition(index, rename)
        if (fields, unique, where) in [
            (list(i.fields), i.unique, i.where) for i in collection.indexes
        ]:
            return "exists"
        validation.define_index(
            name, lambda each: each.create_index(fields, unique, where, index.get("name"))
        )
    except (InputError, QueryError, SchemaError) as error:
        return f"is not created: {error}"
    return "is created" + "".join(
        f", but {text}" for key, text in _NOT_APPLIED.items() if key in index
    )


def _definition(index: dict[str, Any], rename: Mapping[str, str]) -> tuple[list[str], bool, Any]:
    fields, present = [], []
    for path, kind in index["key"].items():
        if kind == "text":
            raise InputError("for text search, declare its fields as fulltext in a schema")
        if "$**" in path or not (kind == "hashed" or isinstance(kind, (int, float))):
            raise InputError("wildcard and geospatial indexes are not supported")
        path = _renamed(path, rename)
        fields.append(path if kind == "hashed" or kind > 0 else f"-{path}")
        present.append({path: {"$exists": True}})
    where = _renamed_filter(index.get("partialFilterExpression"), rename)
    if index.get("sparse") and index.get("unique"):  # otherwise a full index serves more queries
        where = present[0] if len(present) == 1 else {"$or": present}
    return fields, bool(index.get("unique")), where


def _renamed(path: str, rename: Mapping[str, str]) -> str:
    first, dot, rest = path.partition(".")
    return rename.get(first, first) + dot + rest


def _renamed_filter(filter: Any, rename: Mapping[str, str]) -> Any:
    if isinstance(filter, list):
        return [_renamed_filter(each, rename) for each in filter]
    if not isinstance(filter, dict):
        return filter
    return {
        _renamed(path, rename): _renamed_filter(each, rename) if path in ("$and", "$or") else each
        for path, each in filter.items()
    }
