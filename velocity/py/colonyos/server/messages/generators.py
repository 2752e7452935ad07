"""Messages about generators."""

from dataclasses import replace

from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    Target,
    carried,
    existing,
)
from velocity.py.colonyos.server.messages.specs import workflow_to_store
from velocity.py.colonyos.types.automation import Generator

messages = MessageTable()


def _load(request: Request) -> Generator:
    id = request.text("generatorid")
    return existing(request.adapter.get_generator_by_id(id), "generator", id)


_GIVEN = carried("generator", Generator)
_STORED = Target(_load, _GIVEN.colony_of)


@messages.add("addgeneratormsg", Role.MEMBER, _GIVEN)
def add_generator(request: Request, given: Generator) -> Generator:
    generator = Generator(
        initiatorid=request.caller,
        initiatorname=request.caller_name,
        colonyname=given.colonyname,
        name=given.name,
        workflowspec=workflow_to_store(request, given.colonyname, given.workflowspec),
        trigger=given.trigger,
        timeout=given.timeout,
    )
    request.adapter.add_generator(generator)
    return generator


@messages.add("getgeneratormsg", Role.MEMBER, _STORED)
def get_generator(request: Request, generator: Generator) -> Generator:
    return replace(
        generator,
        queuesize=request.adapter.count_generator_args(generator.generatorid),
        checkerperiod=round(request.context.settings.generator_period * 1000),
    )


@messages.add("resolvegeneratormsg", Role.MEMBER, COLONY)
def resolve_generator(request: Request, colony: str) -> Generator:
    name = request.text("generatorname")
    return existing(request.adapter.get_generator_by_name(colony, name), "generator", name)


@messages.add("getgeneratorsmsg", Role.MEMBER, COLONY)
def get_generators(request: Request, colony: str) -> list[Generator]:
    return request.adapter.find_generators_by_colony_name(colony, request.integer("count"))


@messages.add("packgeneratormsg", Role.MEMBER, _STORED)
def pack_generator(request: Request, generator: Generator) -> None:
    request.adapter.pack_generator(generator.generatorid, request.text("arg"))


@messages.add("removegeneratormsg", Role.MEMBER, _STORED)
def remove_generator(request: Request, generator: Generator) -> None:
    request.adapter.remove_generator_by_id(generator.generatorid)
