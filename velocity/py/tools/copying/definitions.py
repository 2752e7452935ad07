"""Gives the copy of a collection the definition of its source."""

from velocity._core.errors import SchemaError, UniqueError
from velocity._core.usage import unchecked
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.definitions.definition import Definition
from velocity.py.api.queue.adoption import enable_rules
from velocity.py.records.enums import Consistency
from velocity.py.tools.copying.endpoints import is_node
from velocity.py.tools.copying.options import Options
from velocity.py.tools.copying.placement import belongs_on_one_shard


def definition_of_copy(source: Collection, target: VelocityDB, options: Options) -> Definition:
    """Return the definition that the copy of a collection must have."""
    own = Definition.of(source)
    is_single = source.name in options.unsharded or belongs_on_one_shard(source.name, own)
    sharded = own.sharded and not is_single
    level = Consistency.STRONG if own.level is Consistency.LOCAL and is_node(target) else own.level
    return own._replace(level=options.consistency or level, sharded=sharded)


def is_legacy_copy(source: Collection, target: VelocityDB) -> bool:
    """Whether the copy is a legacy collection, so that its strings never mix with native values."""
    return source._rejects_native or not target.capabilities.native_types


def redefine(target: Collection, desired: Definition) -> None:
    """Change a collection's schema and indexes, and mark a queue that has rules.

    Raises SchemaError or UniqueError if its documents violate them. In that case it is left
    without the obsolete ones, so that it accepts all documents of the source.
    """
    current = Definition.of(target)
    present = current.own_indexes
    if current.sharded and not desired.sharded:
        target._backend.mark_unsharded(target)
    for index in present.keys() - desired.own_indexes.keys():
        target.drop_index(index.name)
    if current.schema != desired.schema:
        try:
            target.evolve(desired.schema)
        except SchemaError, UniqueError:
            target.evolve(None)
            raise
    for index, info in desired.own_indexes.items():
        if index not in present:
            unchecked(target.create_index, list(info.fields), info.unique, info.where, info.name)
    if desired.has_queue_rules:
        enable_rules(target, keys=False)
