"""Selects the fields that an update writes when it gets an instance instead of a dict."""

from typing import Any

from velocity._core.errors import NOTHING_CHANGED, QueryError
from velocity._core.unset import set_names
from velocity.py.schema.binding import Binding
from velocity.py.schema.stored import codec_of, is_pydantic


def patch_fields(
    binding: Binding[Any], patch: Any, fields: dict[str, Any], exclude_unset: bool
) -> dict[str, Any]:
    """Return those of the instance's stored `fields` that the update writes."""
    if not _tracks_fields(patch) or (binding.is_instance(patch) and not exclude_unset):
        return fields
    if not exclude_unset:
        unset = _unset_names(patch, patch.model_fields_set)
        unset = {name for name in unset if fields.get(name) is None}
    else:
        was_set = set_names(patch)
        _reject_nested_patches(binding, patch, was_set)
        if unset := _unset_names(patch, was_set):  # they were computed from defaults
            computed = type(patch).model_computed_fields.items()
            unset |= {codec_of(type(patch)).stored_name(*each) for each in computed}
    return {name: each for name, each in fields.items() if name not in unset}


def _reject_nested_patches(binding: Binding[Any], patch: Any, was_set: set[str]) -> None:
    """An update merges one level, so it would write the unset fields of a nested patch."""
    for name in was_set:
        value, place = getattr(patch, name, None), binding.root.child(name)[1]
        is_other = place.names and not {*place.classes} & {*type(value).__mro__}
        if is_other and _tracks_fields(value) and _unset_names(value, set_names(value)):
            raise QueryError(
                f"the update would replace all of {name!r}, including the fields that were not "
                f"set in the {type(value).__name__}",
                effect=NOTHING_CHANGED,
                remedy="To keep them, use $set with dotted paths. To replace them, pass a "
                f"{place.classes[0].__name__} or a dict",
            )


def _tracks_fields(patch: Any) -> bool:
    return is_pydantic(type(patch)) and hasattr(patch, "model_fields_set")


def _unset_names(patch: Any, was_set: set[str]) -> set[str]:
    """Return the stored names of the other fields of a pydantic instance."""
    codec = codec_of(type(patch))
    return {codec.stored_name(name, codec.fields[name]) for name in codec.fields.keys() - was_set}
