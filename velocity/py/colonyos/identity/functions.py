"""Functions that executors offer, and their statistics."""

from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError
from velocity.py.colonyos.serialization.json_values import read_json, write_json
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    checked_int,
    delete_by_id,
    document_by_id,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.identity import Function, FunctionArg

_STORED = StoredForm(Function, "functionid")


class Functions(Store):
    """Functions by id; an executor may offer the same name several times."""

    def add_function(self, function: Function) -> None:
        """Add a function. An executor may have several functions with the same name.

        Args:
            function: The function. An empty `functionid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id already exists.
        """
        data = self._data
        id, fields = function_document(data, function)
        insert_once(data.functions, id, fields, f"function {id!r}")
        function.functionid = id

    def update_function(self, function: Function) -> None:
        """Replace a function.

        Args:
            function: The new version, identified by `functionid`.

        Raises:
            NotFoundError: If the function does not exist.
        """
        data = self._data
        fields = _fields(function)
        check_text(function.functionid, "functionid")
        if data.functions.find_one_and_update({"_id": function.functionid}, fields) is None:
            raise NotFoundError(f"function {function.functionid!r} does not exist")

    def get_function_by_id(self, function_id: str) -> Function | None:
        """Return the function with this id, or None.

        Args:
            function_id: The function's id.
        """
        data = self._data
        check_text(function_id, "function_id")
        found = document_by_id(data.functions, function_id)
        return None if found is None else _function(found)

    def get_functions(self, colony_name: str) -> list[Function]:
        """Return a colony's functions, like `get_functions_by_colony_name`.

        Args:
            colony_name: The colony's name.
        """
        return self.get_functions_by_colony_name(colony_name)

    def get_functions_by_colony_name(self, colony_name: str) -> list[Function]:
        """Return a colony's functions.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        found = data.functions.find({"colonyname": colony_name}, sort="sequence")
        return [_function(each) for each in found]

    def get_functions_by_executor_name(
        self, colony_name: str, executor_name: str
    ) -> list[Function]:
        """Return an executor's functions.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
        """
        return self.get_functions_by_executor_names(colony_name, [executor_name])

    def get_functions_by_executor_names(
        self, colony_name: str, executor_names: list[str]
    ) -> list[Function]:
        """Return the functions of all these executors.

        Args:
            colony_name: The colony's name.
            executor_names: The executors' names.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        for name in checked(executor_names, list, "executor_names"):
            check_text(name, "executor_name")
        wanted = {"colonyname": colony_name, "executorname": {"$in": executor_names}}
        return [_function(each) for each in data.functions.find(wanted, sort="sequence")]

    def get_functions_by_executor_and_name(
        self, colony_name: str, executor_name: str, name: str
    ) -> Function | None:
        """Return the executor's oldest function with this name (not a list), or None.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
            name: The function's name.
        """
        wanted = self._named(colony_name, executor_name, name)
        found = self._data.functions.find_one(wanted, sort="sequence")
        return None if found is None else _function(found)

    def count_functions_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's functions.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        return data.functions.count({"colonyname": colony_name})

    def update_function_stats(
        self,
        colony_name: str,
        executor_name: str,
        name: str,
        counter: int,
        min_wait_time: float,
        max_wait_time: float,
        min_exec_time: float,
        max_exec_time: float,
        avg_wait_time: float,
        avg_exec_time: float,
    ) -> None:
        """Set the statistics of all of an executor's functions with this name.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
            name: The function's name.
            counter: The number of calls.
            min_wait_time: The shortest waiting time in seconds.
            max_wait_time: The longest waiting time in seconds.
            min_exec_time: The shortest execution time in seconds.
            max_exec_time: The longest execution time in seconds.
            avg_wait_time: The mean waiting time in seconds.
            avg_exec_time: The mean execution time in seconds.
        """
        self._data.functions.update_where(
            self._named(colony_name, executor_name, name),
            {
                "counter": checked_int(counter, "counter"),
                "minwaittime": _seconds(min_wait_time, "min_wait_time"),
                "maxwaittime": _seconds(max_wait_time, "max_wait_time"),
                "minexectime": _seconds(min_exec_time, "min_exec_time"),
                "maxexectime": _seconds(max_exec_time, "max_exec_time"),
                "avgwaittime": _seconds(avg_wait_time, "avg_wait_time"),
                "avgexectime": _seconds(avg_exec_time, "avg_exec_time"),
            },
        )

    def remove_function_by_id(self, function_id: str) -> None:
        """Remove the function with this id, if there is one.

        Args:
            function_id: The function's id.
        """
        data = self._data
        check_text(function_id, "function_id")
        delete_by_id(data.functions, function_id)

    def remove_function_by_name(self, colony_name: str, executor_name: str, name: str) -> None:
        """Remove every function of this name that the executor offers.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
            name: The function's name.
        """
        self._data.functions.delete_where(self._named(colony_name, executor_name, name))

    def remove_functions_by_executor_name(self, colony_name: str, executor_name: str) -> None:
        """Remove all functions of an executor.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
        """
        remove_matching(self, "functions", colonyname=colony_name, executorname=executor_name)

    def remove_functions_by_colony_name(self, colony_name: str) -> None:
        """Remove all functions of a colony.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "functions", colonyname=colony_name)

    def remove_functions(self) -> None:
        """Remove every function of every colony."""
        remove_matching(self, "functions")

    def _named(self, colony_name: str, executor_name: str, name: str) -> dict[str, str]:
        _ = self._data
        check_texts(colony_name=colony_name, executor_name=executor_name, name=name)
        return {"colonyname": colony_name, "executorname": executor_name, "funcname": name}


def function_document(data: Data, function: Function) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    fields = _fields(function)
    id = id_or_new(function.functionid, "function.functionid")
    fields["sequence"] = data.sequence.next()
    return id, fields


def _seconds(value: float, what: str) -> float:
    return value if isinstance(value, float) else float(checked_int(value, what))


def _fields(function: Function) -> dict[str, Any]:
    """Return the stored fields, except the id and `sequence`."""
    checked(function, Function, "function")
    for arg in checked(function.args, list, "function.args"):
        checked(arg, FunctionArg, "each item of function.args")
    args = write_json([arg.to_dict() for arg in function.args], "function.args")
    return _STORED.fields(function, args=args)


def _function(document: Document) -> Function:
    args = [FunctionArg.read(arg, True) for arg in read_json(document["args"], "args")]
    return _STORED.record(document, functionid=document.id, args=args)
