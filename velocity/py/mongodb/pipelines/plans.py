"""Plan: the part of a pipeline that MongoDB runs, and its execution."""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing
from datetime import datetime
from itertools import islice
from tempfile import TemporaryFile
from typing import NamedTuple

import bson

from velocity._core.errors import SchemaError
from velocity._core.limits import held
from velocity.py.language.expressions.values import Fields
from velocity.py.mongodb.client.connection import StoredCollection
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.expressions.operators import OPERATORS
from velocity.py.mongodb.expressions.terms import UntranslatableError
from velocity.py.mongodb.expressions.translator import Translator
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.pipelines import selection
from velocity.py.mongodb.pipelines.dependencies import Step, needed_fields
from velocity.py.mongodb.pipelines.flow import Flow
from velocity.py.mongodb.pipelines.rows import CODEC, InexactError, decode_row
from velocity.py.mongodb.pipelines.stages import add_step, finish
from velocity.py.mongodb.reads.cursors import BATCH, Opened, results
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.source import Source
from velocity.py.platform.temporary import temporary_directory


class Environment(NamedTuple):
    """The circumstances of a pipeline.

    Attributes:
        find: Returns another collection, or None if it does not exist.
        is_ordered: Whether the order of its output matters.
    """

    now: datetime | None = None
    find: Callable[[str], Source | None] = lambda _name: None
    is_ordered: bool = True


class Plan:
    """Translates as many steps after a query as possible, up to `most`.

    `head` has further conditions, which all documents that the steps need satisfy.

    Attributes:
        length: The number of those steps. If it is 0, the plan cannot run.
        obstacle: What the next step has that cannot be translated.
        received: The number of rows that were read.
    """

    def __init__(
        self,
        query: Query,
        steps: Sequence[Step],
        environment: Environment,
        most: int,
        head: Sequence[Stored] = (),
    ) -> None:
        self._query, self._steps, self._environment = query, steps, environment
        self._head = head
        self.obstacle: str | None = None
        self.received = 0
        try:
            self._translate(steps[:most])
        except UntranslatableError as error:
            self.obstacle = str(error)
            if self.length:
                self._translate(steps[: self.length])
        if not query.order:  # a sort of the source would move the other stages off the shards
            self.flow.source_order = None
        finish(self.flow, needed_fields(steps[self.length :]))

    def _translate(self, steps: Sequence[Step]) -> None:
        now, find, is_ordered = self._environment
        self.flow = Flow(self._query, Translator(OPERATORS, now), find)
        self.length = 0
        selection.start(self.flow, self._head)
        for at in range(len(steps)):
            add_step(self.flow, steps, at, is_ordered)
            self.length += 1

    def truncate(self, count: int) -> None:
        """Keep only the first rows, and let MongoDB stop there."""
        self._translate(self._steps[: self.length])
        self.flow.limit(count)
        finish(self.flow, needed_fields(self._steps[self.length :]))

    def rows(self) -> list[Fields]:
        """Return the output. Raises InexactError if the client must compute it."""
        with closing(self._stored()) as stored:
            return list(held(map(decode_row, stored)))

    def spooled_rows(self) -> Generator[Fields]:
        """Like `rows`, in constant memory. A guard can fail at the last row, so all are read."""
        rows = self._spooled()
        next(rows)
        return rows

    def _spooled(self) -> Generator[Fields]:
        with closing(self._stored()) as stored, ExitStack() as files:
            first = list(map(decode_row, islice(stored, BATCH)))
            others: Iterator[Stored] = iter(())
            if len(first) == BATCH:
                file = files.enter_context(TemporaryFile(dir=temporary_directory()))
                for row in stored:
                    decode_row(row)
                    file.write(bson.encode(row))
                file.seek(0)
                others = bson.decode_file_iter(file, CODEC)
            yield {}
            yield from first
            yield from map(decode_row, others)

    def _stored(self) -> Generator[Stored]:
        query, flow = self._query, self.flow
        paths = [*query.translation.query, *dict(query.order), *["$lookup"] * flow.needs_snapshot]

        def start(documents: StoredCollection, options: Stored) -> Opened:
            query.source.settle(even_unsharded=bool(flow.joined))
            return documents.with_options(CODEC).aggregate(
                flow.stages, batchSize=2 * BATCH, allowDiskUse=True, **options
            )

        cursor = results(query.source, paths, start)
        try:
            with closing(cursor):
                for row in cursor:
                    self.received += 1
                    yield row
        except RejectedError, SchemaError, UnicodeEncodeError:  # a guard, an operand or a limit
            raise InexactError from None
        for other in flow.joined:
            with other.query():  # its exit raises if a migration has replaced the collection
                other.confirm()
