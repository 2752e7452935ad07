"""Warns of pipelines that compare or add the strings which a joined model stores for its values."""

from collections.abc import Iterator, Mapping
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.api.checks.sampling import BoundModel, Check, Finding, Identity, identity_of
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
        warning = f"the join with {', '.join(map(repr, joined))} may be wrong: {error}"
        return [(_unless_replaced, warning, *(each.collection for each in models.values()))]
    return []


def _unless_replaced(collection: Collection, warning: str, *joined: Identity) -> Finding:
    look_up = collection._backend.collection
    return warning if all(identity_of(look_up(each.name)) == each for each in joined) else None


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
