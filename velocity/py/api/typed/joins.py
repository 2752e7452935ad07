"""Rejects pipelines that compare or add the strings which a joined model stores for its values."""

from collections.abc import Iterator, Mapping
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.api.checks.sampling import BoundModel, Check, Finding, identity_of, sample
from velocity.py.api.collection import Collection
from velocity.py.api.typed.pipelines import stored_pipeline
from velocity.py.api.typed.scope import Scope, limits_depth
from velocity.py.schema.places import Place
from velocity.py.schema.stored import form_of


@limits_depth
def open_checks(
    bindings: Mapping[str, BoundModel], pipeline: Any, native_types: bool
) -> list[Check]:
    """Return the checks (sampling.py) for a pipeline on stored values. `bindings` has the last
    model of each collection, which may not be the one that wrote its documents."""
    known = ((name, bindings.get(name)) for name in _joined(pipeline) if isinstance(name, str))
    models = {name: each for name, each in known if each and each.root.as_text}
    if not models:
        return []
    form = form_of(None, native_types)
    joined = {name: each.root for name, each in models.items()}
    try:
        stored_pipeline(Scope(Place([], form), form, joined=joined), pipeline)
    except QueryError as error:
        return [(_stored_strings, str(error), each) for each in models.values()]
    return []


def _stored_strings(collection: Collection, problem: str, model: BoundModel) -> Finding:
    joined = collection._backend.collection(model.collection.name)
    if identity_of(joined) == model.collection:
        for name, place in model.root.fields.items():
            documents = sample(joined, name) if place.as_text else []
            if any(_has_text(place, each.get(name)) for each in documents):
                return QueryError(f"in the join with {joined.name!r}: {problem}")
    return None


def _has_text(place: Place, value: Any) -> bool:
    """Whether a stored value has a string that does not sort as its class does."""
    if type(value) is list:
        return any(_has_text(place.element, each) for each in value)
    if type(value) is dict:
        return any(_has_text(place.child(name)[1], each) for name, each in value.items())
    return type(value) is str and any(map(place.misorders, place.classes))


def _joined(pipeline: Any) -> Iterator[Any]:
    """Yield the names of the collections that a pipeline reads in addition to its input."""
    for stage in pipeline if isinstance(pipeline, (list, tuple)) else ():
        for name, argument in stage.items() if isinstance(stage, dict) else ():
            if name == "$facet" and isinstance(argument, dict):
                for each in argument.values():
                    yield from _joined(each)
            elif name in ("$lookup", "$unionWith"):
                options = argument if isinstance(argument, dict) else {"coll": argument}
                yield options.get("from", options.get("coll"))
                yield from _joined(options.get("pipeline"))
