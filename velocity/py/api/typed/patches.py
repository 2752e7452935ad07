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
    unset = _unset_names(patch)
    if not exclude_unset:
        is_whole = binding.is_instance(patch)
        unset = set() if is_whole else {name for name in unset if fields.get(name) is None}
    else:
        _reject_nested_patches(binding, patch)
        if unset:  # they were computed from defaults
            computed = type(patch).model_computed_fields.items()
            unset |= {codec_of(type(patch)).stored_name(*each) for each in computed}
    return {name: each for name, each in fields.items() if name not in unset}


def _reject_nested_patches(binding: Binding[Any], patch: Any) -> None:
    """An update merges one level, so it would write the unset fields of a nested patch."""
    for name in set_names(patch) if hasattr(patch, "model_fields_set") else ():
        value, place = getattr(patch, name, None), binding.root.child(name)[1]
        if place.names and not {*place.classes} & {*type(value).__mro__} and _unset_names(value):
            raise QueryError(
                f"the update would replace all of {name!r}, including the fields that were not "
                f"set in the {type(value).__name__}",
                effect=NOTHING_CHANGED,
                remedy="To keep them, use $set with dotted paths. To replace them, pass a "
                f"{place.classes[0].__name__} or a dict",
            )


def _unset_names(patch: Any) -> set[str]:
    """Return the stored names of the fields that a pydantic instance has no own value for."""
    if not is_pydantic(type(patch)) or not hasattr(patch, "model_fields_set"):
        return set()
    codec = codec_of(type(patch))
    unset = codec.fields.keys() - set_names(patch)
    return {codec.stored_name(name, codec.fields[name]) for name in unset}
