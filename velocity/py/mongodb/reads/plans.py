"""Reads MongoDB's query plans."""

from collections.abc import Iterable, Iterator

from bson import CodecOptions, DatetimeConversion

from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.layout import Stored, has_position
from velocity.py.mongodb.reads.sorts import is_unsortable, stored_order
from velocity.py.mongodb.reads.source import Source

# A plan quotes its filter, in which a computed time is a date outside Python's range.
_CODEC: CodecOptions[Stored] = CodecOptions(datetime_conversion=DatetimeConversion.DATETIME_MS)


def plan_of(source: Source, command: Stored, verbosity: str) -> Stored:
    with source.query():
        database = source.connection.database
        return database.command("explain", command, verbosity=verbosity, codec_options=_CODEC)


def has_flat_index(source: Source, query: Stored, order: Sort) -> bool:
    """Whether an index provides the order of a query up to the id, with no key from a list."""
    if not source.definition.indexes or any(has_position(path) for path, _ in order):
        return False
    sort = {path: direction for path, direction in stored_order(order) if path != ID}
    command = {"find": source.definition.stored_name, "filter": query, "sort": sort, "limit": 1}
    try:
        stages = stages_of(plan_of(source, command, "queryPlanner"))
    except RejectedError as error:  # the planner tries competing indexes on some documents
        if is_unsortable(error):
            return False
        raise
    if any(each["stage"] == "SORT" or _has_lists(each, sort) for each in stages):
        return False
    return source.state is None or source.state.has_current_indexes(source.definition)


def _has_lists(stage: Stored, paths: Iterable[str]) -> bool:
    lists = stage.get("multiKeyPaths", {})
    return bool(stage.get("isMultiKey")) and any(lists.get(path, True) for path in paths)


def shards_of(reply: Stored) -> list[Stored]:
    winner = reply["queryPlanner"]["winningPlan"]
    return winner.get("shards") or [{"winningPlan": winner}]


def stages_of(reply: Stored) -> list[Stored]:
    """Return the stages of all shards in a reply to explain, each after its inputs."""
    return [stage for shard in shards_of(reply) for stage in _stages(shard["winningPlan"])]


def _stages(plan: Stored) -> Iterator[Stored]:
    plan = plan.get("queryPlan", plan)
    for each in [plan["inputStage"]] if "inputStage" in plan else plan.get("inputStages", ()):
        yield from _stages(each)
    if "stage" in plan:  # MongoDB truncates a large plan
        yield plan
