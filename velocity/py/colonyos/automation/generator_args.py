"""Arguments that wait for a generator: one queue for each generator id, oldest first."""

from velocity._core.document import Document
from velocity.py.colonyos.storage.documents import all_where, count_where, remove_where
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    checked,
    checked_count,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.automation import GeneratorArg

_STORED = StoredForm(GeneratorArg, "id")


class GeneratorArgs(Store):
    """Queues of arguments. A queue's generator need not exist."""

    def add_generator_arg(self, generator_arg: GeneratorArg) -> None:
        """Append an argument to its generator's queue. The generator need not exist.

        Args:
            generator_arg: The argument. An empty `id` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id already exists.
        """
        data = self._data
        checked(generator_arg, GeneratorArg, "generator_arg")
        id = id_or_new(generator_arg.id, "generator_arg.id")
        fields = arg_fields(data, generator_arg)
        insert_once(data.generatorargs, id, fields, f"generator argument {id!r}")
        generator_arg.id = id

    def get_generator_args(self, generator_id: str, count: int) -> list[GeneratorArg]:
        """Return the first `count` arguments in a generator's queue, oldest first.

        Args:
            generator_id: The generator's id.
            count: The maximum number of results.
        """
        args, most = self._data.generatorargs, checked_count(count)
        found = all_where(args, {"generatorid": generator_id}, "sequence", most)
        return [_arg(each) for each in found]

    def count_generator_args(self, generator_id: str) -> int:
        """Return the number of arguments in a generator's queue.

        Args:
            generator_id: The generator's id.
        """
        return count_where(self._data.generatorargs, {"generatorid": generator_id})

    def remove_generator_arg_by_id(self, generator_args_id: str) -> None:
        """Remove one argument from its queue.

        Args:
            generator_args_id: The argument's id.
        """
        remove_where(self._data.generatorargs, {"_id": generator_args_id})

    def remove_all_generator_args_by_generator_id(self, generator_id: str) -> None:
        """Remove all arguments from a generator's queue.

        Args:
            generator_id: The generator's id.
        """
        remove_matching(self, "generatorargs", generatorid=generator_id)

    def remove_all_generator_args_by_colony_name(self, colony_name: str) -> None:
        """Remove all generator arguments of a colony.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "generatorargs", colonyname=colony_name)


def arg_fields(data: Data, arg: GeneratorArg) -> dict[str, str | int]:
    """The fields of a new document for the argument, at the end of its queue."""
    return _STORED.fields(arg, sequence=data.sequence.next())


def _arg(document: Document) -> GeneratorArg:
    return _STORED.record(document, id=document.id)
