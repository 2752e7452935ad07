"""Reports where a sharded cluster keeps the collections of a database."""


def stored_name(db, name) -> str:
    return db._backend.definitions.named(name).stored_name


def shards_of(db, name, suffix="") -> list[str]:
    """The shards that a query of the whole collection reaches."""
    plan = db._backend.connection.database[stored_name(db, name) + suffix].find().explain()
    return sorted(each["shardName"] for each in plan["queryPlanner"]["winningPlan"]["shards"])


def primary_of(db) -> str:
    connection = db._backend.connection
    return connection.client.config.databases.find_one(connection.database.name)["primary"]
