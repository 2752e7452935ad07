"""Hints for a query in JSON that is valid, but probably does not match what was intended.

The console and the command line show them. They are based on a sample of the documents.
"""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from velocity._core.usage import advisory
from velocity.py.api.collection import Collection
from velocity.py.language.arguments import ANY_ORDER
from velocity.py.tools.formats.json_text import dump_json

SAMPLE = 100  # documents
ID_HINT = "no field 'id' was found. Use '_id' to filter or sort by the document id"

_COMPARING = frozenset(
    ("$and", "$or", "$nor", "$not", "$elemMatch", "$all", "$in", "$nin", "$eq", "$ne", "$gt",
     "$gte", "$lt", "$lte")
)  # fmt: skip
_TYPES = {Decimal: "a decimal", date: "a date", datetime: "a datetime"}  # that JSON lacks


def hints(collection: Collection, filter: Mapping[str, Any], sort: Sequence[str] = ()) -> list[str]:
    """Return a message for each likely mistake."""
    leaves = list(_leaves(filter))
    uses_id = "id" in sort or "-id" in sort or any(path == "id" for path, _ in leaves)
    texts = [path for path, value in leaves if type(value) is str]
    if not uses_id and not texts:
        return []
    names = {"id", *(path.partition(".")[0] for path in texts)}
    sample: list[Any] = []
    converted: Container[str] = ()
    with advisory():
        found = collection.find(ANY_ORDER, limit=SAMPLE, fields=list(names))
        sample, converted = [each.fields for each in found], collection.schema or ()
    lacks_id = uses_id and sample and not any("id" in fields for fields in sample)
    paths = dict.fromkeys(path for path in texts if path not in converted)
    return [*([ID_HINT] if lacks_id else []), *_mismatches(paths, sample)]


def _mismatches(paths: Iterable[str], sample: list[Any]) -> Iterator[str]:
    stored = {(path, type(value)): value for path, value in _leaves(sample)}
    for path in paths:
        kind = next((each for each in _TYPES if (path, each) in stored), None)
        if kind is not None and (path, str) not in stored:
            yield (
                f"{path!r:.80} holds {_TYPES[kind]}, but is compared with a string. Write the "
                f"value in the form {dump_json(stored[path, kind])}"
            )


def _leaves(root: Any) -> Iterator[tuple[str, Any]]:
    """Yield the paths and scalars of documents or of a filter. Other arguments become None."""
    pending = [("", root)]
    while pending:
        path, value = pending.pop()
        if isinstance(value, list):
            pending += ((path, item) for item in value)
        elif isinstance(value, Mapping):
            for name, item in value.items():
                if name.startswith("$"):
                    pending.append((path, item if name in _COMPARING else None))
                else:
                    pending.append((f"{path}.{name}" if path else name, item))
        else:
            yield path, value
