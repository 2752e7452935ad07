"""A real PostgreSQL server with a ColonyOS site."""

import itertools
import tempfile
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote

import pytest

from bench.colonyos import schema, server
from support.colonyos.site_objects import at, site
from support.colonyos.site_rows import insert


class Database:
    """A database of the server."""

    def __init__(self, sockets, name):
        self.sockets, self.name = sockets, name

    def url(self, credentials=server.USER):
        return f"postgresql://{credentials}@{quote(self.sockets, safe='')}/{self.name}"

    def connect(self, application_name="test"):
        import psycopg

        return psycopg.connect(self.url(), autocommit=True, application_name=application_name)

    def execute(self, *statements):
        with self.connect() as connection:
            for each in statements:
                connection.execute(each)


@contextmanager
def server_with_site():
    """Yield the default database of a server whose template for new databases holds the site."""
    try:
        from psycopg.conninfo import conninfo_to_dict

        server.programs()
    except ImportError as error:
        pytest.skip(f"{error}. Use tools/with-postgres.sh")
    # Not in tmp_path, which pytest keeps closed to the server's account.
    with tempfile.TemporaryDirectory() as folder, server.running(Path(folder)) as where:
        database = Database(conninfo_to_dict(where)["host"], "template1")
        with database.connect() as connection, connection.transaction():
            for statement in schema.statements("prod_"):
                connection.execute(statement)
            insert(connection, site(), map(at, itertools.count()))
            connection.execute("INSERT INTO prod_server VALUES ('server-id')")
            connection.execute("SELECT setval('prod_file_seq', 50)")
        database = Database(database.sockets, "postgres")
        database.execute("ALTER SYSTEM SET fsync = off", "SELECT pg_reload_conf()")
        yield database
