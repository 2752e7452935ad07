"""Opens the collections in which the frameworks keep their data."""

import velocity
from velocity.py.api.definitions.replication import is_unreplicated


def strong_collection(db: velocity.VelocityDB, name: str) -> velocity.Collection:
    """Return a collection that all processes share, and create it if it does not exist.

    Outside a cluster, an import gives a collection the level `local`, which suffices there.
    """
    try:
        return db.create_collection(name, consistency="strong", if_not_exists=True)
    except velocity.ConsistencyError:
        imported = db.collection(name)
        if imported.consistency is not velocity.Consistency.LOCAL or is_unreplicated(db, imported):
            raise
        return db.create_collection(name, if_not_exists=True)
