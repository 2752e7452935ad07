"""Compares calls with their SQLite equivalents: the data, the timing and the table of the forms.

Both stores are in memory. SQLite has typed columns and the same indexes, a JSON column for each
nested value, and a side table for the list that has an index.
"""

import json
import random
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from importlib.machinery import ModuleSpec
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress
from bench.harness.data import SEED
from bench.harness.rounds import for_each, interleaved, verify
from bench.harness.tables import counted, latency_cell, quotient, table

COUNT, CALLS = 20_000, 100
START = datetime(2026, 1, 1, tzinfo=UTC)
INDEXES = ["user", "n", "email", "at", "tags", "address.zip", ["state", "-priority", "n"]]
SCHEMA = """
CREATE TABLE jobs (id TEXT PRIMARY KEY, user TEXT, state TEXT, priority INTEGER, n INTEGER,
    email TEXT, at INTEGER, tries INTEGER, spent INTEGER, budget INTEGER, ticket INTEGER,
    tags TEXT, address TEXT, items TEXT) WITHOUT ROWID;
CREATE TABLE tags (tag TEXT, id TEXT, PRIMARY KEY (tag, id)) WITHOUT ROWID;
CREATE INDEX by_user ON jobs (user);
CREATE INDEX by_n ON jobs (n);
CREATE INDEX by_email ON jobs (email);
CREATE INDEX by_at ON jobs (at);
CREATE INDEX by_zip ON jobs (json_extract(address, '$.zip'));
CREATE INDEX by_state ON jobs (state, priority DESC, n);
CREATE UNIQUE INDEX by_ticket ON jobs (ticket) WHERE ticket IS NOT NULL;
"""

Call = Callable[[int], Any]  # makes one call with values that it derives from a number


def id_of(n: int) -> str:
    return f"j{n:06}"


def time_of(n: int) -> datetime:
    """Return the field `at` of job *n*. SQLite stores *n*, the seconds since START."""
    return START + timedelta(seconds=n)


def job(n: int, count: int) -> dict[str, Any]:
    """Return job *n* of *count*. Ten jobs share a user, a zip code and their first tag."""
    group = n % (count // 10)
    return {
        "user": f"u{group}",
        "state": ("waiting", "running", "done")[n % 3],
        "priority": n % 7,
        "n": n,
        "email": f"e{n}@example.org",
        "at": time_of(n),
        "tries": 0,
        "spent": n * 7919 % 1000,
        "budget": 990,
        **({"ticket": n} if n % 10 == 0 else {}),
        "tags": [f"t{group}", f"kind{n % 4}"],
        "address": {"zip": group, "city": f"city{n % 50}"},
        "items": [{"sku": n % 500, "qty": 1 + n % 3}, {"sku": 500 + n % 9, "qty": 1}],
    }


def as_row(id: str, fields: dict[str, Any]) -> tuple[Any, ...]:
    plain = [fields[name] for name in ("user", "state", "priority", "n", "email")]
    numbers = [fields.get(name) for name in ("tries", "spent", "budget", "ticket")]
    nested = [json.dumps(fields[name]) for name in ("tags", "address", "items")]
    return id, *plain, int((fields["at"] - START).total_seconds()), *numbers, *nested


@dataclass
class Row:
    """The nanoseconds of a form and of its SQLite equivalent, in each round."""

    form: str
    times: list[float]
    sqlite_times: list[float]


class Forms:
    """The same jobs in both stores, and the rows measured so far."""

    def __init__(self, db: velocity.VelocityDB, lite: sqlite3.Connection, options: Any) -> None:
        self.db, self.sql, self.rows = db, lite.cursor(), []
        self.count, self._rounds, self._only = options.count, options.rounds, options.only
        self._random = random.Random(SEED)
        jobs = {id_of(n): job(n, self.count) for n in range(self.count)}
        self.jobs = db.create_collection("jobs")
        self.jobs.put_many(jobs.items())
        for fields in INDEXES:
            self.jobs.create_index(fields)
        self.jobs.create_index("ticket", unique=True, where={"ticket": {"$exists": True}})
        lite.executescript(SCHEMA)
        lite.executemany(
            f"INSERT INTO jobs VALUES ({', '.join('?' * 14)})", map(as_row, jobs, jobs.values())
        )
        lite.executemany(
            "INSERT INTO tags VALUES (?, ?)",
            [(tag, id) for id, fields in jobs.items() for tag in fields["tags"]],
        )
        lite.execute("ANALYZE")

    def select(self, statement: str, values: Iterable[Any] = ()) -> list[dict[str, Any]]:
        """Return SQLite's rows as dicts. The JSON columns are not parsed."""
        rows = self.sql.execute(statement, tuple(values))
        names = [column[0] for column in rows.description]
        return [dict(zip(names, row)) for row in rows]

    def compare(
        self,
        form: str,
        ours: Call,
        sqlite: Call,
        answer: Callable[[Any], object] = lambda result: result,
        calls: int = CALLS,
    ) -> None:
        """Check that both calls have the same *answer*, and time them.

        Both get the same numbers equally often, so writes keep the stores equal. The numbers are
        below a tenth of the count.
        """
        if self._only not in form:
            return
        numbers = self._random.choices(range(self.count // 10), k=calls)
        for n in numbers[:3]:
            verify(form, answer(ours(n)), answer(sqlite(n)))
        runs = {"ours": for_each(ours, numbers), "sqlite": for_each(sqlite, numbers)}
        times = interleaved(runs, self._rounds, calls)
        self.rows.append(Row(form, times["ours"], times["sqlite"]))


@contextmanager
def loaded(options: Any) -> Iterator[Forms]:
    with velocity.open() as db, closing(sqlite3.connect(":memory:", isolation_level=None)) as lite:
        yield Forms(db, lite, options)


def forms_table(rows: list[Row], count: int) -> str:
    cells = []
    for row in rows:
        times = latency_cell(row.times), latency_cell(row.sqlite_times)
        cells.append([row.form, *times, quotient(*times)])
    rounds = counted(len(rows[0].times) if rows else 0, "round")
    caption = f"**CPU time in µs per call** ({count:,} documents, {rounds})"
    return f"{caption}\n\n{table(['Form', 'VelocityDB', 'SQLite', 'Ratio'], cells)}"


def run(
    module: ModuleSpec, doc: str, measure: Callable[[Forms], None], arguments: list[str] | None
) -> None:
    """Run a module of forms as a command."""
    parser = parser_for(module, doc, count=COUNT)
    add_rounds(parser, 5)
    parser.add_argument("--only", default="", help="measure the forms whose title has this text")
    options = parser.parse_args(arguments)
    progress(module.name.rpartition(".")[2])
    with loaded(options) as forms:
        measure(forms)
    print(forms_table(forms.rows, options.count))
