"""Queues generator arguments and submits the due workflows, as the ColonyOS server does.

One transaction submits a workflow, removes its arguments and records the run, so concurrent callers
submit it once.
"""

from collections.abc import Iterator
from datetime import datetime
from functools import partial
from itertools import accumulate

from velocity._core.document import Document
from velocity._core.errors import NotFoundError, SchemaError
from velocity._core.plurals import counted
from velocity.py.colonyos.automation.generator_args import arg_fields
from velocity.py.colonyos.automation.generators import generator_of
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.processes.transitions import after
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.serialization.json_values import write_json
from velocity.py.colonyos.storage.groups import group_sizes
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, check_texts
from velocity.py.colonyos.storage.store import now as clock
from velocity.py.colonyos.storage.timers import handle_each, in_insertion_order
from velocity.py.colonyos.types.automation import GeneratorArg
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.colonyos.types.spec import FunctionSpec, WorkflowSpec
from velocity.py.colonyos.workflows.submission import inputs_max, new_workflow
from velocity.py.language.arguments import any_ties

IDLE_MAX = 60  # seconds for which unchanged change counts are trusted
ARGS_MAX = 15 << 20  # bytes of JSON in one workflow, so that its roots fit in a document


class GeneratorRuns(Store):
    """The server's operations on generators."""

    def pack_generator(self, generator_id: str, arg: str) -> None:
        """Append an argument to a generator's queue, and set `firstpack` if it is not set.

        Args:
            generator_id: The generator's id.
            arg: The argument.

        Raises:
            NotFoundError: If the generator does not exist.
            SchemaError: If the argument exceeds 15 MiB as JSON, or 256 MiB (64 MiB on a cluster
                node) divided by the number of the workflow's roots.
        """
        data = self._data
        check_texts(generator_id=generator_id, arg=arg)
        size = _size(arg)

        def pack(step: Step) -> None:
            found = step.get("generators", generator_id) if generator_id else None
            if found is None:
                raise NotFoundError(f"generator {generator_id!r} does not exist")
            _check_size(data, size, found["workflowspec"])
            if found["firstpack"] == ZERO_TIME:
                step.update("generators", generator_id, {"firstpack": clock()})
            packed = GeneratorArg.create(generator_id, found["colonyname"], arg)
            fields = arg_fields(data, packed)
            # The numbers of different nodes are not ordered, but the queue must be.
            last = data.generatorargs.find_one(
                {"generatorid": generator_id}, sort=any_ties("-sequence")
            )
            if last is not None:
                fields["sequence"] = max(fields["sequence"], last["sequence"] + 1)
            step.insert("generatorargs", packed.id, fields)

        self._atomically(pack)

    def run_generators(self, now: datetime | None = None) -> list[ProcessGraph]:
        """Submit the workflows of all generators that are due. Call it about once per second.

        Each submission is a separate transaction, and concurrent callers submit a workflow once. A
        generator with an invalid `workflowspec` keeps its arguments and does not stop the others.
        The first error is raised after all generators are processed. A workflow gets fewer than
        `trigger` arguments if they would exceed the limit of `pack_generator`. The rest wait.

        Args:
            now: A timezone-aware datetime. Defaults to the current time.

        Returns:
            The graphs that were submitted.
        """
        data = self._data
        moment = clock() if now is None else utc(now, "now")
        return handle_each(due_generators(data, moment), partial(self._submit_due, moment))

    def _submit_due(self, moment: datetime, generator: Document) -> Iterator[ProcessGraph]:
        data = self._data
        queued = data.generatorargs.count({"generatorid": generator.id})
        for _ in range(generator_of(generator).due(queued, moment)):
            graph = self._atomically(partial(_submit, data, generator.id, moment))
            if graph is None:
                return  # another caller has submitted it
            yield graph


def due_generators(data: Data, moment: datetime, suspended: bool = True) -> list[Document]:
    """Return the generators that are due. `suspended` includes those that a server has suspended.

    Only generators with arguments are read, and none while nothing has changed or timed out.
    """
    counted = data.db.capabilities.change_count
    changes = (data.generators.change_count, data.generatorargs.change_count) if counted else ()
    until, unchanged = data.generators_idle
    if counted and (suspended, *changes) == unchanged and moment < until:
        return []
    due, until = [], after(moment, IDLE_MAX)
    sizes = group_sizes(data.generatorargs, {}, "generatorid")
    wanted = {"_id": {"$in": list(sizes)}}
    for document in data.generators.find(wanted if suspended else {"suspended": None, **wanted}):
        generator = generator_of(document)
        if generator.due(sizes[document.id], moment):
            due.append(document)
        elif generator.timeout > 0:
            since = generator.firstpack if generator.lastrun == ZERO_TIME else generator.lastrun
            until = until if since == ZERO_TIME else min(until, after(since, generator.timeout))
    data.generators_idle = (ZERO_TIME if due else until, (suspended, *changes))
    return in_insertion_order(due)


def _submit(data: Data, id: str, moment: datetime, step: Step) -> ProcessGraph | None:
    """Submit one workflow of a generator, if one is due."""
    found = step.get("generators", id)
    if found is None:
        return None
    generator = generator_of(found)
    most = generator.trigger if generator.trigger > 0 else None
    args = step.find_committed("generatorargs", {"generatorid": id}, sort="sequence", limit=most)
    if not generator.due(len(args), moment):
        step.rollback()  # in a cluster, even a commit without writes is a Raft log entry
        return None
    workflow = WorkflowSpec.from_json(generator.workflowspec)
    roots = _roots(workflow)
    args = _fitting(args, _room(data, len(roots)))
    values = [arg["arg"] for arg in args]
    for root in roots:
        root.args = values
    graph = new_workflow(
        step,
        data,
        generator.colonyname,
        workflow,
        generator.initiatorid,
        generator.initiatorname,
        [],
        moment,
    )
    for arg in args:
        step.delete("generatorargs", arg.id)
    step.update("generators", id, {"lastrun": moment})
    return graph


def _roots(workflow: WorkflowSpec) -> list[FunctionSpec]:
    return [each for each in workflow.functionspecs if not each.conditions.dependencies]


def _room(data: Data, roots: int) -> int:
    """Return the bytes that the arguments of one workflow can have as JSON. Each root has all."""
    return min(ARGS_MAX, inputs_max(data) // max(1, roots))


def _check_size(data: Data, size: int, workflow: str) -> None:
    if size > _room(data, workflow.count("{")):  # a bound on the roots that needs no parsing
        room = _room(data, len(_roots(WorkflowSpec.from_json(workflow))))
        if size > room:
            most = counted(room, "bytes")
            raise SchemaError(f"arg must have at most {most} as JSON, got {size:,}")


def _fitting(args: list[Document], room: int) -> list[Document]:
    """Return the first arguments that fit in one workflow, and at least one."""
    totals = accumulate(_size(arg["arg"]) for arg in args)
    return args[: max(1, sum(total <= room for total in totals))]


def _size(arg: str) -> int:
    return len(write_json(arg, "arg").encode()) + 1  # with its comma
