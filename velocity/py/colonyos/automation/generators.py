"""The storage of generators, which start a workflow for each batch of queued arguments.

generator_args.py stores the arguments, and generator_runs.py submits the workflows.
"""

from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, UniqueError
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.storage.deletion import Target
from velocity.py.colonyos.storage.documents import (
    all_where,
    by_id,
    count_where,
    first_where,
    insert_large_once,
    update_by_id,
)
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_all,
    remove_one,
)
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    checked_count,
    id_or_new,
    now,
)
from velocity.py.colonyos.types.automation import Generator

_STORED = StoredForm(Generator, "generatorid", "queuesize", "checkerperiod")


class Generators(Store):
    """Generators, unique by id and by name in their colony."""

    def add_generator(self, generator: Generator) -> None:
        """Add a generator, with `firstpack` and `lastrun` stored as `ZERO_TIME`.

        Args:
            generator: The generator. An empty `generatorid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id, or the name in the colony, already exists.
        """
        data = self._data
        id, fields = generator_document(data, generator)
        fields.update(firstpack=ZERO_TIME, lastrun=ZERO_TIME)
        insert_large_once(self, "generators", id, fields, f"{_named(generator)} or with id {id!r}")
        generator.generatorid = id

    def update_generator(self, generator: Generator) -> None:
        """Replace a generator, including `firstpack` and `lastrun`.

        Args:
            generator: The new version, identified by `generatorid`.

        Raises:
            NotFoundError: If the generator does not exist.
            DuplicateKeyError: If another generator in the colony has the name.
        """
        data = self._data
        checked(generator, Generator, "generator")
        try:
            fields = _STORED.fields(generator)
            update_by_id(data.generators, generator.generatorid, fields, "generator")
        except UniqueError:
            raise DuplicateKeyError(f"{_named(generator)} already exists") from None

    def set_generator_last_run(self, generator_id: str) -> None:
        """Set a generator's `lastrun` to now.

        Args:
            generator_id: The generator's id.

        Raises:
            NotFoundError: If the generator does not exist.
        """
        update_by_id(self._data.generators, generator_id, {"lastrun": now()}, "generator")

    def set_generator_first_pack(self, generator_id: str) -> None:
        """Set a generator's `firstpack` to now.

        Args:
            generator_id: The generator's id.

        Raises:
            NotFoundError: If the generator does not exist.
        """
        update_by_id(self._data.generators, generator_id, {"firstpack": now()}, "generator")

    def get_generator_by_id(self, generator_id: str) -> Generator | None:
        """Return the generator with this id, or None.

        Args:
            generator_id: The generator's id.
        """
        found = by_id(self._data.generators, generator_id)
        return None if found is None else generator_of(found)

    def get_generator_by_name(self, colony_name: str, name: str) -> Generator | None:
        """Return the colony's generator with this name, or None.

        Args:
            colony_name: The colony's name.
            name: The generator's name.
        """
        found = first_where(self._data.generators, {"colonyname": colony_name, "name": name})
        return None if found is None else generator_of(found)

    def find_generators_by_colony_name(self, colony_name: str, count: int) -> list[Generator]:
        """Return a colony's first `count` generators.

        Args:
            colony_name: The colony's name.
            count: The maximum number of results.
        """
        return _generators(self._data, colony_name, checked_count(count))

    def get_generators(self, colony_name: str) -> list[Generator]:
        """Return a colony's generators.

        Args:
            colony_name: The colony's name.
        """
        return _generators(self._data, colony_name, None)

    def find_all_generators(self) -> list[Generator]:
        """Return the generators of all colonies."""
        return [generator_of(each) for each in self._data.generators.find({}, sort="sequence")]

    def count_generators_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's generators.

        Args:
            colony_name: The colony's name.
        """
        return count_where(self._data.generators, {"colonyname": colony_name})

    def remove_generator_by_id(self, generator_id: str) -> None:
        """Remove the generator and all arguments in its queue.

        Args:
            generator_id: The generator's id.
        """
        _ = self._data
        check_text(generator_id, "generator_id")
        remove_one(self, Target("generators", {"_id": generator_id}))

    def remove_generator_by_name(self, colony_name: str, generator_name: str) -> None:
        """Remove the generator of that name in the colony, and all arguments in its queue.

        Args:
            colony_name: The colony's name.
            generator_name: The generator's name.
        """
        _ = self._data
        check_texts(colony_name=colony_name, generator_name=generator_name)
        remove_all(self, {"generators": {"colonyname": colony_name, "name": generator_name}})

    def remove_all_generators_by_colony_name(self, colony_name: str) -> None:
        """Remove the colony's generators and all arguments in their queues.

        Args:
            colony_name: The colony's name.
        """
        _ = self._data
        check_text(colony_name, "colony_name")
        remove_all(self, {"generators": {"colonyname": colony_name}})


def generator_document(data: Data, generator: Generator) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(generator, Generator, "generator")
    id = id_or_new(generator.generatorid, "generator.generatorid")
    return id, _STORED.fields(generator, sequence=data.sequence.next())


def generator_of(document: Document) -> Generator:
    """The generator that a document holds."""
    return _STORED.record(document, generatorid=document.id)


def _generators(data: Data, colony_name: str, count: int | None) -> list[Generator]:
    found = all_where(data.generators, {"colonyname": colony_name}, "sequence", count)
    return [generator_of(each) for each in found]


def _named(generator: Generator) -> str:
    return f"a generator named {generator.name!r} in colony {generator.colonyname!r}"
