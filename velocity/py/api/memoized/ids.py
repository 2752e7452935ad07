"""The ids of the arguments of a memoized call.

An id is the repr of the arguments if all are scalars, and otherwise the digest of their pickle,
which is never loaded. So 1, 1.0 and True differ, as do a list and a tuple. Ids are stored data:
the id of given arguments must be the same in every process and release.
"""

import hashlib
import io
import pickle
from typing import Any

_SCALARS = frozenset({str, int, float, bool, bytes, type(None)})  # their repr is unambiguous
_REPR_MAX = 200  # characters
_PROTOCOL = 5
_SET_REDUCERS = (set.__reduce__, frozenset.__reduce__)


def id_of(args: tuple[Any, ...], kwargs: dict[str, Any]) -> str:
    """Return the id of a call's arguments. Raises whatever pickle raises."""
    named = sorted(kwargs.items())
    if _SCALARS.issuperset(map(type, args)) and _SCALARS.issuperset(map(type, kwargs.values())):
        text = repr((args, named) if named else args)
        if len(text) <= _REPR_MAX:
            return text
    return hashlib.blake2b(_Pickler().dumps((args, named)), digest_size=32).hexdigest()


class _Pickler(pickle.Pickler):
    """Pickles one value. The result does not depend on which of its parts are the same object.

    It sorts the elements of every set, whose order depends on the hash seed of the process.
    """

    def __init__(self) -> None:
        self._file = io.BytesIO()
        super().__init__(self._file, _PROTOCOL)
        self.fast = True  # no back references

    def dumps(self, value: object) -> bytes:
        self.dump(value)
        return self._file.getvalue()

    def persistent_id(self, value: Any) -> object:
        """Replace a set. This is the only hook that pickle calls for built-in types."""
        if not isinstance(value, (set, frozenset)) or not _is_pickled_as_set(type(value)):
            return None
        kind, (elements,), state = value.__reduce__()  # type: ignore[str-unpack]
        return kind, sorted(_Pickler().dumps(each) for each in elements), state


def _is_pickled_as_set(kind: Any) -> bool:
    """False for a subclass that defines its own pickled form."""
    return kind.__reduce__ in _SET_REDUCERS and kind.__reduce_ex__ is object.__reduce_ex__
