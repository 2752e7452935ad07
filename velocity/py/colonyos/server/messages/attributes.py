"""Messages about the attributes of processes."""

from velocity._core.document import Document
from velocity.py.colonyos.server.access import MessageTable, Request, Role, Target
from velocity.py.colonyos.server.messages.targets import (
    colony_of_process,
    load_process,
    require_running,
)
from velocity.py.colonyos.types.process import Attribute

messages = MessageTable()


def _with_process(request: Request, attribute: Attribute) -> tuple[Attribute, Document]:
    return attribute, load_process(request, attribute.targetid)


# The colony is that of the process, because `targetcolonyname` may come from a client.
_GIVEN = Target(
    lambda request: _with_process(request, request.object("attribute", Attribute)),
    lambda target: colony_of_process(target[1]),
)
_STORED = Target(
    lambda request: _with_process(
        request, request.adapter.get_attribute_by_id(request.text("attributeid"))
    ),
    _GIVEN.colony_of,
)


@messages.add("addattributemsg", Role.MEMBER, _GIVEN)
def add_attribute(request: Request, target: tuple[Attribute, Document]) -> Attribute:
    given, process = target
    require_running(request, process)
    attribute = Attribute.create(
        process.id,
        colony_of_process(process),
        process["processgraphid"],
        given.attributetype,
        given.key,
        given.value,
    )
    request.adapter.add_attribute(attribute, executor_id=request.caller)
    return attribute


@messages.add("getattributemsg", Role.MEMBER, _STORED)
def get_attribute(_: Request, target: tuple[Attribute, Document]) -> Attribute:
    return target[0]
