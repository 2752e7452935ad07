"""Matches the keys of a JSON object to fields as Go's encoding/json does: in any letter case."""

from typing import Any


def fold(key: str) -> str:
    """Return the lower-case form of a key. Unlike str.casefold, Go does not read "ß" as "ss"."""
    return key.lower().replace("\N{LATIN SMALL LETTER LONG S}", "s")


class Keys:
    """The keys of a class, each with the keys of its nested object, if it always has one."""

    def __init__(self, nested: dict[str, Keys | None]) -> None:
        self._nested = nested
        self._spellings = {fold(key): key for key in nested}

    def matched(self, *objects: dict[Any, Any]) -> dict[str, Any]:
        """Merge objects into one whose keys are spelled as declared. Unknown keys are folded."""
        found: dict[str, list[Any]] = {}
        for each in objects:
            for key, value in each.items():
                if key not in self._nested and isinstance(key, str):
                    key = fold(key)
                    key = self._spellings.get(key, key)
                found.setdefault(key, []).append(value)
        return {
            key: values[0] if len(values) == 1 else _merged(values, self._nested.get(key))
            for key, values in found.items()
        }


def _merged(values: list[Any], nested: Keys | None) -> Any:
    """Combine the values of one field's spellings.

    The last one wins, except that objects are merged, and null clears only arrays and maps.
    """
    if nested is not None and all(each is None or isinstance(each, dict) for each in values):
        return nested.matched(*filter(None, values))
    merged: Any = None
    for value in values:
        if isinstance(value, dict):
            merged = merged if isinstance(merged, dict) else {}
            merged.update(value)
        elif value is not None or isinstance(merged, (list, dict)):
            merged = value
    return merged
