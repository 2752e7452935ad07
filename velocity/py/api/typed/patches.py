"""Selects the fields that an update writes when it gets an instance instead of a dict."""

from dataclasses import MISSING
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.usage import warn_application
from velocity.py.schema.binding import Binding
from velocity.py.schema.model_fields import declared_fields
from velocity.py.schema.stored import codec_of, is_pydantic


def patch_fields(
    binding: Binding[Any], patch: Any, fields: dict[str, Any], exclude_unset: bool | None
) -> dict[str, Any]:
    """Return those of the instance's stored `fields` that the update writes."""
    if exclude_unset and not hasattr(patch, "model_fields_set"):
        _require_no_defaults(type(patch))
    unset = _unset_names(patch)
    if not exclude_unset:
        is_whole = binding.is_instance(patch)
        unset = set() if is_whole else {name for name in unset if fields.get(name) is None}
    elif unset:  # they were computed from defaults
        computed = type(patch).model_computed_fields.items()
        unset |= {codec_of(type(patch)).stored_name(*each) for each in computed}
    written = {name: each for name, each in fields.items() if name not in unset}
    if exclude_unset is None:
        remedy = "Pass exclude_unset=True to keep the stored values, or False to overwrite them"
        warn_of_defaults(binding, patch, written, remedy)
    elif exclude_unset and is_pydantic(type(patch)):
        _warn_of_nested_patches(binding, patch)
    return written


def _warn_of_nested_patches(binding: Binding[Any], patch: Any) -> None:
    """An incomplete instance of another class than its field's is probably meant to be merged."""
    for name in getattr(patch, "model_fields_set", ()):
        value, place = getattr(patch, name, None), binding.root.child(name)[1]
        if place.names and not {*place.classes} & {*type(value).__mro__} and _unset_names(value):
            warn_application(
                f"the update replaces all of {name!r}, including the fields that were not set in "
                f"the {type(value).__name__}. To keep them, use $set with dotted paths"
            )


def warn_of_defaults(binding: Binding[Any], patch: Any, written: Any, remedy: str) -> None:
    """Warn if some of the written fields were not set in the instance."""
    unset = _unset_names(patch).difference(*(each.aliases for each in binding.specials))
    if names := sorted(unset.intersection(written)):
        warn_application(
            f"the update writes the defaults of fields that were not set in the "
            f"{type(patch).__name__}: {', '.join(map(repr, names))}. {remedy}"
        )


def _unset_names(patch: Any) -> set[str]:
    """Return the stored names of the fields that a pydantic instance was built without."""
    if not is_pydantic(type(patch)) or not hasattr(patch, "model_fields_set"):
        return set()
    codec = codec_of(type(patch))
    unset = codec.fields.keys() - patch.model_fields_set
    return {codec.stored_name(name, codec.fields[name]) for name in unset}


def _require_no_defaults(model: type) -> None:
    for field in declared_fields(model):
        is_omitted = field.default is MISSING or type(field.default).__name__ == "UnsetType"
        if not is_omitted or field.factory is not MISSING:
            raise QueryError(
                f"exclude_unset requires an instance that records which fields were set, got a "
                f"{model.__name__}",
                remedy="Pass a dict, a pydantic model, or a Struct whose defaults are UNSET",
            )
