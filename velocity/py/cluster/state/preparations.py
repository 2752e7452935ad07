"""Does the long part of `create_index` and `evolve` ahead of their entries, one step at a time.

A preparation is not replicated state, and rejects no write. The call has the same result on a node
that has lost its preparation in a restart: that node does the work when it applies the call.
"""

from collections.abc import Iterator

from velocity._core.engine import CollectionBase, SchemaChange
from velocity.py.embedded import evolve, indexes
from velocity.py.records.index_info import IndexDefinition
from velocity.py.schema.definition import Schema

STEP_WORK = 4096  # small documents (_core/base/step_work.h)


class Preparation:
    """The tentative indexes of a call, and the check of its schema.

    Attributes:
        change: The check of the documents against `schema`, until it is taken.
        used_at: The time of its last step, in ns.
    """

    def __init__(self, collection: CollectionBase) -> None:
        self.collection = collection
        self.change: SchemaChange | None = None
        self.schema: Schema | None = None
        self.used_at = 0
        self._builds: list[indexes.Build] = []
        self._is_taken = False
        self._checked = 0  # the work that the check was granted
        self._steps = self._all_steps()

    def add_index(self, index: IndexDefinition, replaces: bool = False) -> None:
        """Include an index. If its name is taken, the call builds it only if it `replaces` one."""
        if replaces or not indexes.is_name_taken(self.collection, index.name):
            self._builds.append(indexes.Build(self.collection, index))

    def add_check(self, schema: Schema | None) -> None:
        self.change, self.schema = evolve.begin_change(self.collection, schema), schema

    def take_change(self) -> SchemaChange | None:
        change, self.change, self._is_taken = self.change, None, True
        return change

    @property
    def is_spent(self) -> bool:
        """Whether a call has used a part of it, or it never had one."""
        if self._is_taken or not (self._builds or self.change):
            return True
        return not all(build.is_open for build in self._builds)

    def step(self) -> bool:
        """Take a step, and return whether more remain. Raises the error that the call would."""
        for build in self._builds:
            build.advance(0)  # raises if the index would have rejected a write
        # Once all documents are checked, only those that were written since remain.
        return next(self._steps, False) or not self._check(self._checked + STEP_WORK)

    def _all_steps(self) -> Iterator[bool]:
        for advance in (*(build.advance for build in self._builds), self._check):
            work = STEP_WORK
            while not advance(work):
                work += STEP_WORK
                yield True

    def _check(self, work: int) -> bool:
        if self.change is None:
            return True
        self._checked = work
        kept = evolve.index_changes(self.collection, self.schema).kept(self.collection)
        return self.change.advance(work, [*kept, *(build.index for build in self._builds)])

    def close(self) -> None:
        for build in self._builds:
            build.close()
        if (change := self.take_change()) is not None:
            change.end()
