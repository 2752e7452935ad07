"""The equality $lookup."""

from collections.abc import Mapping
from typing import Any

from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.code import Code, filtered, guarded, mapped, op, renamed
from velocity.py.mongodb.expressions.logic import is_equatable
from velocity.py.mongodb.expressions.terms import (
    ANY,
    DOCUMENT,
    Term,
    UntranslatableError,
    list_shape,
)
from velocity.py.mongodb.layout import Stored, encode_name, encode_path, has_position
from velocity.py.mongodb.pipelines.flow import Flow
from velocity.py.mongodb.pipelines.reshaping import assigned, field_of
from velocity.py.mongodb.reads.source import Source

# Without an index, MongoDB scans the other collection for each row, and the client reads it once.
_SCANS_MAX = 100
_SCANNED_MAX = 1000  # documents of a collection that may be scanned for any number of rows


def lookup(flow: Flow, spec: Mapping[str, Any]) -> None:
    if "pipeline" in spec:
        raise UntranslatableError("a join with a pipeline")
    local, foreign, name = spec["localField"], spec["foreignField"], spec["as"]
    value, other = flow.translator.path(local), flow.find(spec["from"])
    if has_position(f"{local}.{foreign}.{name}") or value.shape.has_computed_times:
        raise UntranslatableError("a join with these paths")
    if other is None:
        raise UntranslatableError("a join with a missing collection")
    if not _is_cheap(flow, other, encode_path(foreign)):
        raise UntranslatableError("a join without an index on foreignField")
    flow.joined.append(other)
    flow.needs_snapshot |= foreign != ID or other.definition.is_strong
    flow.release(field_of(name))
    key, found = flow.new_path(), flow.new_field()
    keys = op("cond", op("eq", value.code, []), None, op("ifNull", value.code, None))
    if parent := name.rpartition(".")[0]:  # $set would assign to each element of a list
        keys = guarded(op("not", op("isArray", flow.translator.path(parent).code)), keys)
    flow.compute({key: guarded(is_equatable(value.code, ANY), keys)})
    paths = {"localField": key, "foreignField": encode_path(foreign), "as": found}
    flow.stages.append({"$lookup": {"from": other.definition.stored_name, **paths}})
    flow.stages.append({"$set": {found: _live(f"${found}", other.now())}})
    documents = mapped(f"${found}", renamed("$$this", ID, encode_name(ID)))
    joined = {name: Term(documents, list_shape(DOCUMENT), mapped(f"${found}", "$$this._v.z"))}
    flow.stages.append({"$set": assigned(flow, joined) | {found: "$$REMOVE"}})


def _live(documents: Code, now: int) -> Code:
    is_live = op("gt", op("ifNull", "$$this._v.e", float("inf")), now)
    return {"$sortArray": {"input": filtered(documents, is_live), "sortBy": {ID: 1}}}


def _is_cheap(flow: Flow, other: Source, path: str) -> bool:
    indexes = [stored for _, stored in other.definition.stored_indexes]
    if path == ID or any(next(iter(each.keys)) == path and not each.partial for each in indexes):
        return True
    if flow.rows_max is not None and flow.rows_max <= _SCANS_MAX:
        return True
    if _has_at_most(other, {}, _SCANNED_MAX):
        return True
    query = flow.query
    return not flow.has_unwound and _has_at_most(query.source, query.stored_filter, _SCANS_MAX)


def _has_at_most(source: Source, query: Stored, count: int) -> bool:
    with source.query():
        return source.documents.count_documents(query, limit=count + 1) <= count
