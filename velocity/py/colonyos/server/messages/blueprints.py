"""Messages about blueprints and their definitions."""

from http import HTTPStatus

from velocity._core.errors import DuplicateKeyError
from velocity.py.colonyos.server.access import COLONY, MessageTable, Request, Role, Target, existing
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.types.blueprint import Blueprint, BlueprintDefinition, BlueprintHistory
from velocity.py.colonyos.types.process import Process

messages = MessageTable()


def _load_blueprint(request: Request) -> Blueprint:
    id = request.text("blueprintid")
    return existing(request.adapter.get_blueprint_by_id(id), "blueprint", id)


NAMESPACE: Target[str] = Target(lambda request: request.text("namespace"), str)
SENT_DEFINITION: Target[BlueprintDefinition] = Target(
    lambda request: request.object("blueprintdefinition", BlueprintDefinition),
    lambda definition: definition.metadata.colonyname,
)
SENT_BLUEPRINT: Target[Blueprint] = Target(
    lambda request: request.object("blueprint", Blueprint),
    lambda blueprint: blueprint.metadata.colonyname,
)
STORED_BLUEPRINT = Target(_load_blueprint, SENT_BLUEPRINT.colony_of)


@messages.add("addblueprintdefinitionmsg", Role.COLONY_OWNER, SENT_DEFINITION)
def add_definition(request: Request, definition: BlueprintDefinition) -> BlueprintDefinition:
    request.adapter.add_blueprint_definition(definition)
    return definition


@messages.add("getblueprintdefinitionmsg", Role.MEMBER_OR_OWNER, COLONY)
def get_definition(request: Request, colony: str) -> BlueprintDefinition:
    name = request.text("name")
    found = request.adapter.get_blueprint_definition_by_name(colony, name)
    return existing(found, "blueprint definition", name)


@messages.add("getblueprintdefinitionsmsg", Role.MEMBER_OR_OWNER, COLONY)
def get_definitions(request: Request, colony: str) -> list[BlueprintDefinition]:
    return request.adapter.get_blueprint_definitions_by_namespace(colony)


@messages.add("removeblueprintdefinitionmsg", Role.COLONY_OWNER, NAMESPACE)
def remove_definition(request: Request, colony: str) -> None:
    name = request.text("name")
    if not request.adapter.retire_blueprint_definition(colony, name):
        raise RequestError(
            HTTPStatus.CONFLICT,
            f"cannot remove blueprint definition {name!r:.80}: blueprints of its kind still exist. "
            "Remove them first",
        )


@messages.add("addblueprintmsg", Role.MEMBER_OR_OWNER, SENT_BLUEPRINT)
def add_blueprint(request: Request, blueprint: Blueprint) -> Blueprint:
    try:
        return request.adapter.submit_blueprint(blueprint, request.caller, request.caller_name)
    except DuplicateKeyError as error:
        raise RequestError(HTTPStatus.CONFLICT, str(error)) from None


@messages.add("getblueprintmsg", Role.MEMBER_OR_OWNER, NAMESPACE)
def get_blueprint(request: Request, colony: str) -> Blueprint:
    name = request.text("name")
    return existing(request.adapter.get_blueprint_by_name(colony, name), "blueprint", name)


@messages.add("getblueprintsmsg", Role.MEMBER_OR_OWNER, NAMESPACE)
def get_blueprints(request: Request, colony: str) -> list[Blueprint]:
    kind, location = request.text("kind"), request.text("locationname")
    if not kind:
        return request.adapter.get_blueprints_by_namespace(colony)
    return request.adapter.get_blueprints_by_namespace_kind_and_location(colony, kind, location)


@messages.add("updateblueprintmsg", Role.MEMBER_OR_OWNER, SENT_BLUEPRINT)
def update_blueprint(request: Request, blueprint: Blueprint) -> Blueprint:
    return request.adapter.revise_blueprint(
        blueprint, request.caller, request.caller_name, force=request.flag("forcegeneration")
    )


@messages.add("updateblueprintstatusmsg", Role.MEMBER, COLONY)
def update_status(request: Request, colony: str) -> None:
    name, status = request.text("blueprintname"), request.mapping("status")
    blueprint = existing(request.adapter.get_blueprint_by_name(colony, name), "blueprint", name)
    request.adapter.update_blueprint_status(blueprint.blueprintid, status)


@messages.add("removeblueprintmsg", Role.MEMBER_OR_OWNER, NAMESPACE)
def remove_blueprint(request: Request, colony: str) -> None:
    name = request.text("name")
    request.adapter.retire_blueprint(colony, name, request.caller, request.caller_name)


@messages.add("getblueprinthistorymsg", Role.MEMBER_OR_OWNER, STORED_BLUEPRINT)
def get_history(request: Request, blueprint: Blueprint) -> list[BlueprintHistory]:
    # Clients choose ids and history outlives removal, so another colony may have used this id.
    entries = request.adapter.get_blueprint_history(blueprint.blueprintid, request.integer("limit"))
    return [each for each in entries if each.namespace == blueprint.metadata.colonyname]


@messages.add("reconcileblueprintmsg", Role.MEMBER, NAMESPACE)
def reconcile_blueprint(request: Request, colony: str) -> Process:
    name, force = request.text("name"), request.flag("force")
    return request.adapter.reconcile_blueprint(
        colony, name, request.caller, request.caller_name, force=force
    )
