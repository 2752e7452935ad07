"""explain: reports what MongoDB runs for a query, and what our engine finishes."""

import json
from typing import Any

from bson import json_util

from velocity.py.language.id_field import ID
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.indexes import stored_index
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.plans import plan_of, shards_of, stages_of
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.sorts import stored_order
from velocity.py.mongodb.reads.ties import Request

_ID_INDEXES = ("_id_", "_id_hashed")
_ACCESS = {
    "index": "MongoDB reads an index",
    "union": "MongoDB reads an index for each alternative",
    "intersection": "MongoDB intersects indexes",
    "id": "MongoDB selects documents by id",
    "scan": "MongoDB scans the collection",
}


def explain(query: Query) -> dict[str, Any]:
    """Run a query, and then let MongoDB explain its part. The report has only JSON values."""
    returned, received = _run(query)
    replies = (_explained(query, *each) for each in query.sent or [([], query.request)])
    reply = max(replies, key=lambda each: each["executionStats"]["totalDocsExamined"])
    statistics, shards, stages = reply["executionStats"], shards_of(reply), stages_of(reply)
    kinds = list(dict.fromkeys(stage["stage"] for stage in stages))
    scans = [stage for stage in stages if stage.get("indexName") not in (None, *_ID_INDEXES)]
    names = _index_names(query.source.definition)
    plan = _plan(query, kinds, bool(scans))
    merged = [len(stage["inputStages"]) for stage in stages if stage["stage"] == "SORT_MERGE"]
    covered = query.translation.exact and plan != "scan" and all(map(_checks_only_expiry, stages))
    return {
        "collection": query.source.definition.name,
        "plan": plan,
        "index": list(dict.fromkeys(names.get(s["indexName"], s["indexName"]) for s in scans)),
        "reverse": any(stage.get("direction") == "backward" for stage in stages),
        "order": None if not query.order else "sort" if query.sorts or "SORT" in kinds else "index",
        "merged": max(merged, default=0),
        "covered": covered,
        "keys_examined": int(statistics["totalKeysExamined"]),
        "documents_examined": int(statistics["totalDocsExamined"]),
        "returned": returned,
        "why": _reason(query, plan),
        "mongodb": _mongodb_part(query, kinds, shards, received),
        "engine": _engine_part(query),
    }


def _run(query: Query) -> tuple[int, int]:
    """Run a query. Return the number of its results, and of the documents that MongoDB selected."""
    if query.order or query.skip or query.limit is not None:
        return len(query.find()), query.received
    returned = query.count()  # the matches need not be transferred or kept
    return returned, returned if query.translation.exact else query.received


def _reason(query: Query, plan: str) -> str:
    finishes = " and ".join(["filters"] * (not query.translation.exact) + ["sorts"] * query.sorts)
    return _ACCESS[plan] + (f", and VelocityDB {finishes} the result" if finishes else "")


def _mongodb_part(
    query: Query, kinds: list[str], shards: list[Stored], received: int
) -> dict[str, Any]:
    request = query.request
    return {
        "filter": json.loads(json_util.dumps(query.translation.query)),
        "sort": [list(key) for key in stored_order(request.order)],
        "skip": request.skip,
        "limit": request.limit,
        "stages": kinds,
        "shards": [shard["shardName"] for shard in shards if "shardName" in shard],
        "returned": received,
    }


def _engine_part(query: Query) -> dict[str, Any]:
    request = query.request
    return {
        "filter": query.remaining,
        "sort": [[path, int(direction)] for path, direction in query.order if query.sorts],
        "skip": query.skip - request.skip,
        "limit": query.limit if request.limit is None or not query.translation.exact else None,
    }


def _explained(query: Query, conditions: list[Stored], request: Request) -> Stored:
    source = query.source
    command: Stored = {"find": source.definition.stored_name, "allowDiskUse": True}
    command |= {"sort": dict(stored_order(request.order)), "skip": request.skip}
    command["filter"] = query.with_conditions(conditions)
    if query.limit is not None:  # our engine may have stopped the cursor
        command["limit"] = request.limit or query.received + 1
    return plan_of(source, command, "executionStats")


def _plan(query: Query, kinds: list[str], uses_index: bool) -> str:
    if not uses_index:  # the index of ids also provides the order of a scan
        return "id" if ID in query.translation.query and "COLLSCAN" not in kinds else "scan"
    if "AND_SORTED" in kinds or "AND_HASH" in kinds:
        return "intersection"
    is_union = "OR" in kinds or ("SORT_MERGE" in kinds and "$or" in query.translation.query)
    return "union" if is_union else "index"


def _index_names(definition: Definition) -> dict[str, str]:
    """Return the names of our indexes by those of MongoDB's."""
    pairs = ((stored_index(index), index.name) for index in reversed(definition.indexes))
    return {stored.name: name for stored, name in pairs}


def _checks_only_expiry(stage: Stored) -> bool:
    return set(stage.get("filter", ())) <= {"_v.e"}
