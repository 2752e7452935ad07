"""The format of the catalog's entries."""

import time

from velocity._core.errors import CorruptionError
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.layout import Stored

FORMAT, FORMAT_WITH_TYPES = FORMATS = 1, 2
_PLAIN = "name", "stored_name", "level", "sharded", "metadata", "generation", "applying"


def state_fields(state: str) -> Stored:
    return {"state": state, "since": time.time()}


def live_fields(definition: Definition) -> Stored:
    """Return the entry of a live collection, in the oldest format that can hold it."""
    has_types = not definition.is_legacy or definition.replacement
    return {
        "format": FORMAT_WITH_TYPES if has_types else FORMAT,
        **state_fields("live"),
        **{name: getattr(definition, name) for name in (*_PLAIN, "key_tokens", "replacement")},
    }


def sealed_fields(definition: Definition) -> Stored:
    """Return the fields which record that all documents satisfy a definition's validator."""
    return {"sealed": definition.required_generation}


def unchanged(definition: Definition) -> Stored:
    """Return the condition that a collection's entry still has this generation."""
    return {"_id": definition.number, "state": "live", "generation": definition.generation}


def definition_in(entry: Stored) -> Definition:
    if entry.get("format") not in FORMATS:
        raise CorruptionError(
            f"cannot read collection {entry.get('name')!r:.80}: unknown format version "
            f"{entry.get('format')!r:.20}, written by a newer version of VelocityDB"
        )
    try:
        return Definition(
            number=int(entry["_id"]),
            key_tokens={each: int(token) for each, token in entry["key_tokens"].items()},
            replacement=int(entry.get("replacement", 0)),
            **{name: entry[name] for name in _PLAIN},
        )
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise CorruptionError(
            f"cannot read the catalog entry of {entry['name']!r:.80}: {error!r:.80}"
        ) from None
