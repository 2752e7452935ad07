"""Source: one snapshot of ColonyOS's tables in PostgreSQL. This module requires psycopg."""

from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.rows import namedtuple_row
from psycopg.sql import SQL, Composable, Identifier, Literal

from velocity._core.errors import ConfigError, UnavailableError
from velocity.py.colonyos.importing import tables
from velocity.py.colonyos.importing.tables import Table

CONNECT_TIMEOUT = 10  # seconds, unless the URL has connect_timeout
_SCHEMES = ("postgresql://", "postgres://")
_URL_FORM = (
    "the URL must have the form postgresql://USER:PASSWORD@HOST:PORT/DATABASE. Percent-encode "
    "special characters in the password, or set it in PGPASSWORD"
)
_SETTINGS = (
    "TimeZone = 'UTC'",
    "statement_timeout = 0",
    "idle_in_transaction_session_timeout = 0",
    "cursor_tuple_fraction = 1",  # plan for reading all rows
    "row_security = off",  # a policy then raises an error instead of hiding rows
)

# Go's zero time may have been shifted by the offset of a zone, even to before the year 1.
_IN_RANGE = (
    "CASE WHEN {0} >= '0001-01-02' THEN LEAST({0}, '9999-12-31 23:59:59.999999') "
    "ELSE '0001-01-01' END"
)
# The expression that reads a column of each type, with NULL as Go's zero value.
_EXPRESSIONS = {
    tables.TEXT: "COALESCE({0}::text, '')",
    tables.TEXTS: "COALESCE({0}::text[], '{{}}')",
    tables.INT: "COALESCE({0}::bigint, 0)",
    tables.FLOAT: "COALESCE({0}::float8, 0)",
    tables.BOOL: "COALESCE({0}::boolean, false)",
    tables.TIME: _IN_RANGE.format("{0}::timestamptz"),
    tables.LOCAL_TIME: _IN_RANGE.format("({0}::timestamp AT TIME ZONE {1})"),
}
_RELATIONS = """
    SELECT relname, relkind = 'S', ARRAY(
        SELECT attname::text FROM pg_attribute
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'S') AND pg_table_is_visible(c.oid) AND nspname <> 'pg_catalog'
        AND left(relname, length(%(prefix)s)) = %(prefix)s"""
# The Go server sets no application name, unlike psql, pg_dump and this module.
_CLIENTS = """
    SELECT count(*) FILTER (WHERE strpos(lower(query), %s) > 0),
        count(*) FILTER (WHERE query = '<insufficient privilege>')
    FROM pg_stat_activity
    WHERE datname = current_database() AND usename IS NOT NULL AND application_name = ''"""


@contextmanager
def open_source(url: str, prefix: str, time_zone: str) -> Iterator[Source]:
    """Connect, and begin a read-only transaction with one snapshot.

    Raises ConfigError if the database is not that of a ColonyOS site, and UnavailableError for
    an error of PostgreSQL, also inside the block.
    """
    settings = {"connect_timeout": CONNECT_TIMEOUT, **_settings_in(url)}
    settings.update(application_name="velocity colonyos import", client_encoding="UTF8")
    try:
        with closing(psycopg.connect(**settings)) as connection:
            connection.read_only = True
            connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
            for setting in _SETTINGS:
                connection.execute(f"SET {setting}")
            yield Source(connection, prefix.lower(), time_zone)
    except psycopg.Error as error:
        raise UnavailableError(f"PostgreSQL: {error.diag.message_primary or error}") from None


def _settings_in(url: str) -> dict[str, Any]:
    """Parse a URL. libpq's messages quote it, or take a part of a password for the host or port."""
    credentials = url.partition("://")[2].rpartition("@")[0]
    if not url.startswith(_SCHEMES) or set(credentials) & set("@/?"):
        raise ConfigError(_URL_FORM)
    try:
        return conninfo_to_dict(url)
    except psycopg.Error, UnicodeError:
        raise ConfigError(_URL_FORM) from None


class Source:
    """The tables of a site.

    Attributes:
        tables: The tables that exist, in the order in which to import them.
    """

    def __init__(self, connection: psycopg.Connection[Any], prefix: str, time_zone: str) -> None:
        self._connection, self.prefix, self._time_zone = connection, prefix, time_zone
        self._columns: dict[str, list[str]] = {}  # by the table's name without the prefix
        self._sequences = set()
        for name, is_sequence, columns in connection.execute(_RELATIONS, {"prefix": prefix}):
            if is_sequence:
                self._sequences.add(name.removeprefix(prefix))
            else:
                self._columns[name.removeprefix(prefix)] = columns
        self.tables = [each for each in tables.TABLES if each.name in self._columns]
        self._check_tables()
        self._check_time_zone()

    def _check_tables(self) -> None:
        if "colonies" not in self._columns:
            raise ConfigError(
                f"database {self._connection.info.dbname!r} has no table {self.prefix}colonies. "
                "Check the database name and the table prefix"
            )
        missing = []
        for table in tables.TABLES:
            if table in self.tables:
                absent = [each for each in self._absent(table) if each not in table.recent.split()]
                missing += [f"column {self.prefix}{table.name}.{each}" for each in absent]
            elif not table.optional:
                missing.append(f"table {self.prefix}{table.name}")
        if missing:
            raise ConfigError(
                f"the tables must be those of ColonyOS 1.9, but the database lacks "
                f"{', '.join(missing)}. Add or rename them in a copy of the database"
            )

    def _check_time_zone(self) -> None:
        try:
            self._connection.execute("SELECT now() AT TIME ZONE %s", [self._time_zone])
        except psycopg.errors.InvalidParameterValue:
            raise ConfigError(
                "the time zone must be a name such as Europe/Stockholm, "
                f"got {self._time_zone!r:.80}"
            ) from None

    def _absent(self, table: Table) -> list[str]:
        return [each for each in table.types if each not in self._columns[table.name]]

    def differences(self) -> Iterator[str]:
        """Describe each difference from the tables of ColonyOS 1.9.12 that affects the import."""
        for table in self.tables:
            name, known = self.prefix + table.name, {*table.types, *table.unused.split()}
            if absent := self._absent(table):
                yield f"{name} lacks columns, which are imported as empty: {', '.join(absent)}"
            if unknown := [each for each in self._columns[table.name] if each not in known]:
                yield f"{name} has unknown columns, which are not imported: {', '.join(unknown)}"
        known = {tables.SERVER, *tables.UNUSED, *(each.name for each in self.tables)}
        for name in sorted(self._columns.keys() - known):
            yield f"{self.prefix}{name} is an unknown table, which is not imported"

    def other_clients(self) -> tuple[int, int]:
        """Count the connections that may be those of a Go server, which queries every second.

        Returns:
            The number whose last statement used the tables, and the number of other users whose
            statements are not visible.
        """
        self._connection.execute("SELECT pg_stat_clear_snapshot()")
        [(using, hidden)] = self._connection.execute(_CLIENTS, [self.prefix])
        return using, hidden

    def count(self, table: Table) -> int:
        """Return the number of rows."""
        [(count,)] = self._select("count(*)", table.name)
        return int(count)

    def count_by_state(self, table: Table) -> dict[int, int]:
        """Return the number of rows for each value of the column `state`."""
        return dict(self._select("COALESCE(state, 0), count(*)", table.name, "GROUP BY 1"))

    def server_ids(self) -> list[str]:
        """Return the server's id. The table should have one row."""
        if tables.SERVER not in self._columns:
            return []
        return [id for (id,) in self._select("server_id", tables.SERVER)]

    def last_file_number(self) -> int:
        """Return the last `seqnr` that was given to a file, or 0."""
        if tables.FILE_SEQUENCE not in self._sequences:
            return 0
        [(number, is_used)] = self._select("last_value, is_called", tables.FILE_SEQUENCE)
        return int(number if is_used else number - 1)

    def _select(self, columns: str, name: str, clause: str = "") -> list[Any]:
        query = SQL("SELECT {} FROM {} {}")
        relation = Identifier(self.prefix + name)
        return self._connection.execute(
            query.format(SQL(columns), relation, SQL(clause))
        ).fetchall()

    def rows(self, table: Table, size: int) -> Generator[list[Any]]:
        """Yield the rows as named tuples, in lists of up to `size`, from a server-side cursor."""
        query = SQL("SELECT {} FROM {} AS t ORDER BY {}").format(
            SQL(", ").join(self._column(table, *each) for each in table.types.items()),
            Identifier(self.prefix + table.name),
            SQL(", ").join(Identifier("t", each) for each in table.order),
        )
        with self._connection.cursor(table.name, binary=True, row_factory=namedtuple_row) as cursor:
            cursor.execute(query)
            while rows := cursor.fetchmany(size):
                yield rows

    def _column(self, table: Table, name: str, type: str) -> Composable:
        value = Identifier("t", name) if name in self._columns[table.name] else SQL("NULL")
        expression = SQL(_EXPRESSIONS[type]).format(value, Literal(self._time_zone))
        return SQL("{} AS {}").format(expression, Identifier(name))
