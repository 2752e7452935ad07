"""The results of memoized functions that are instances of models."""

import dataclasses
from collections.abc import Mapping
from typing import Any

from velocity._core.errors import SchemaError
from velocity._core.foreign import CONTAINERS_MAX, Default, fields_of


def result_binding(field: str, hint: Any, default: Default | None) -> Any:
    """Return a binding for documents whose only field has this type."""
    from velocity.py.schema.binding import binding_of  # deferred: slow to import

    model = dataclasses.make_dataclass("result", [(field, hint)])
    return binding_of(model, (None, None, None), default)


def stored_result(binding: Any, collection: str, id: str, result: Any) -> Any:
    """Return the fields to store for a result. Raises SchemaError."""
    from velocity.py.schema.validated import Declarations

    return binding.fields(collection, id, binding.model(result), Declarations(), new=True)


def reject_models(result: Any) -> None:
    """Raise SchemaError if a result has an instance that would be returned as a dict."""
    values = [result]
    for value in values:  # grows during the loop
        if isinstance(value, (Mapping, list, tuple)):
            if len(values) < CONTAINERS_MAX:
                values += value.values() if isinstance(value, Mapping) else value
        elif fields_of(value) is not None:
            raise SchemaError(
                f"its {type(value).__name__} would be returned as a dict",
                remedy="Pass the function's return type to memoize as type=",
            )
