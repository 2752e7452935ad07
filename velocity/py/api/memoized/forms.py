"""The documents of memoized results. One is stored only if it reads back identical to its result.

The name of a document's only field is its form. A *typed* result has been converted by the
function's type, and a *tagged* one by tagged.py. Most results need neither, and their hits are the
fastest. The modules of both are slow to import, and are loaded when a result needs them.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from velocity._core.codec import Codec
from velocity._core.engine import before_commit_wait
from velocity._core.errors import SchemaError
from velocity.py.api.memoized.fidelity import UnstorableError, check_same

if TYPE_CHECKING:
    from velocity.py.api.memoized.models import ResultType

_PLAIN, _TAGGED, _TYPED, _TYPED_TAGGED = "result", "tagged", "typed", "typed_tagged"
_INLINE_MAX = 16 << 10  # bytes of a result that is compared on an event loop


class Forms:
    """Converts between the results of one function and their documents.

    The type is `hint`, or else the return annotation. That is resolved only for a result that has
    no other form, so it may be wrong, unsupported or not defined yet.
    """

    def __init__(self, function: Callable[..., Any], hint: Any) -> None:
        self._function = function
        self._type: ResultType | None = None
        self._is_declared = hint is not None
        if self._is_declared:
            from velocity.py.api.memoized import models

            self._type = models.ResultType(hint, getattr(function, "__module__", None))

    def result_of(self, fields: Mapping[str, Any]) -> Any:
        """Raises an exception of any class if the fields were stored for another type."""
        if not self._is_declared and _PLAIN in fields:
            return fields[_PLAIN]
        if not self._is_declared and _TAGGED in fields:
            return _tags().untagged(fields[_TAGGED])
        stored = fields[_TYPED] if _TYPED in fields else _tags().untagged(fields[_TYPED_TAGGED])
        return (self._type or self._annotated_type()).read(stored)

    def fields_of(self, result: Any) -> dict[str, Any]:
        """Raises UnstorableError for a type, and SchemaError for a value that no document holds."""
        kind = type(result)
        if not self._is_declared:
            try:
                return self._first_faithful(result, result, _PLAIN, _TAGGED)
            except UnstorableError as error:
                kind = error.kind
        before_commit_wait()
        try:
            stored = (self._type or self._annotated_type()).stored(result)
        except Exception as error:  # annotations and validators may raise anything
            raise UnstorableError(kind, f": {error.__cause__ or error}") from None
        return self._first_faithful(result, stored, _TYPED, _TYPED_TAGGED)

    def _first_faithful(self, result: Any, value: Any, bare: str, tagged: str) -> dict[str, Any]:
        with suppress(SchemaError, UnstorableError):
            return self._checked(result, {bare: value})
        before_commit_wait()
        return self._checked(result, {tagged: _tags().tagged(value)})

    def _checked(self, result: Any, fields: dict[str, Any]) -> dict[str, Any]:
        codec = Codec()
        if len(encoded := codec.encode(fields)) > _INLINE_MAX:
            before_commit_wait()
        check_same(result, self.result_of(codec.decode(encoded)))
        return fields

    def _annotated_type(self) -> ResultType:
        from velocity.py.api.memoized import models

        if (found := models.annotated_type(self._function)) is None:
            raise TypeError("its type is not declared. Add a return annotation, or pass type=")
        self._type = found
        return found


@functools.cache
def _tags() -> Any:
    from velocity.py.api.memoized import tagged

    return tagged
