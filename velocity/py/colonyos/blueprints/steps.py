"""The server's operations on blueprints, each with its history, location, cron and process.

A step depends on the absence of documents, which a commit does not check. So each step first
increments a counter of its colony, and concurrent steps in one colony conflict and run in turn.
"""

from collections.abc import Callable
from contextlib import suppress
from hashlib import sha256

from velocity._core.errors import (
    ConsistencyError,
    DuplicateKeyError,
    NotFoundError,
    SchemaError,
    UniqueError,
)
from velocity.py.colonyos.blueprints.blueprints import (
    blueprint_document,
    blueprint_fields,
    blueprint_of,
)
from velocity.py.colonyos.blueprints.definitions import definition_of_kind
from velocity.py.colonyos.blueprints.history import history_document
from velocity.py.colonyos.blueprints.reconciliation import (
    Initiator,
    add_missing_cron,
    cron_filter,
    is_complete,
    submit_call,
)
from velocity.py.colonyos.blueprints.validation import check_spec
from velocity.py.colonyos.identity.locations import location_document
from velocity.py.colonyos.serialization.json_values import comparable
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, check_texts, checked, id_or_new
from velocity.py.colonyos.types.blueprint import Blueprint, BlueprintHistory, HandlerSpec
from velocity.py.colonyos.types.identity import Location
from velocity.py.colonyos.types.process import Process


class BlueprintSteps(Store):
    """Blueprints together with their reconciliation."""

    def validate_blueprint(self, blueprint: Blueprint) -> None:
        """Check a blueprint's `spec` against the schema of its kind in its namespace.

        As in ColonyOS, this checks `required` at the top level, `enum`, `properties`, `items` and
        the types string, number, boolean, object and array. Other types and fields are accepted.
        If several definitions have the kind, the first by name applies.

        Args:
            blueprint: The blueprint.

        Raises:
            SchemaError: If the namespace has no definition of the kind, or `spec` does not match
                its schema.
        """
        _validate(self._data, _copy(blueprint))

    def submit_blueprint(
        self, blueprint: Blueprint, initiatorid: str = "", initiatorname: str = ""
    ) -> Blueprint:
        """Validate and add a blueprint, and start its reconciliation.

        Also adds the history entry `"create"`, and the location if it does not exist. If the
        definition has a handler, this submits a process that calls it, and adds the cron
        `reconcile-KIND` or `reconcile-KIND-LOCATION` if it does not exist.

        On a cluster, the history is written afterwards unless its consistency is `strong`.

        Args:
            blueprint: The blueprint, which is not modified. Without an id, it gets a new one.
            initiatorid: The caller's id.
            initiatorname: The caller's name.

        Returns:
            The stored blueprint.

        Raises:
            DuplicateKeyError: If the id, or the name in the namespace, already exists.
            SchemaError: As for `validate_blueprint`.
        """
        data, new = self._data, _copy(blueprint)
        initiator = _initiator(initiatorid, initiatorname)
        new.blueprintid = id_or_new(new.blueprintid, "blueprint.blueprintid")
        namespace, name = new.metadata.colonyname, new.metadata.name

        def step(run: Step) -> BlueprintHistory:
            handler = _validate(data, new)
            if run.find_committed("blueprints", {"namespace": namespace, "name": name}):
                raise DuplicateKeyError(f"{_named('blueprint', namespace, name)} already exists")
            run.insert("blueprints", *blueprint_document(data, new))
            _attach(data, run, new, handler, initiator)
            _announce(data, run, new, handler, initiator)
            return BlueprintHistory.create(new, initiatorid, "create")

        self._with_history(namespace, step)
        return new

    def revise_blueprint(
        self,
        blueprint: Blueprint,
        initiatorid: str = "",
        initiatorname: str = "",
        *,
        force: bool = False,
    ) -> Blueprint:
        """Validate a new version of a blueprint, and replace the one with its namespace and name.

        If `spec` has changed, this increments the generation, adds the history entry `"update"`
        and submits a process that calls the definition's handler. If the kind or location has
        changed, the crons are updated as by `retire_blueprint` and `submit_blueprint`.

        Args:
            blueprint: The new version, which is not modified. Its id and generation are ignored.
            initiatorid: The caller's id.
            initiatorname: The caller's name.
            force: Whether to treat `spec` as changed even if it is equal.

        Returns:
            The stored blueprint.

        Raises:
            NotFoundError: If the blueprint does not exist.
            SchemaError: As for `validate_blueprint`.
        """
        data, new = self._data, _copy(blueprint)
        initiator = _initiator(initiatorid, initiatorname)

        def step(run: Step) -> BlueprintHistory | None:
            old = _existing(run, new.metadata.colonyname, new.metadata.name)
            handler = _validate(data, new)
            has_changed = bool(force) or comparable(new.spec) != comparable(old.spec)
            new.blueprintid = old.blueprintid
            new.metadata.generation = old.metadata.generation + has_changed
            run.update("blueprints", new.blueprintid, blueprint_fields(new))
            if cron_filter(new) != cron_filter(old):
                _detach(data, run, old)
                _attach(data, run, new, handler, initiator)
            if not has_changed:
                return None
            _announce(data, run, new, handler, initiator)
            return BlueprintHistory.create(new, initiatorid, "update")

        self._with_history(new.metadata.colonyname, step)
        return new

    def reconcile_blueprint(
        self,
        namespace: str,
        name: str,
        initiatorid: str = "",
        initiatorname: str = "",
        *,
        force: bool = False,
    ) -> Process:
        """Submit a process that calls the handler of a blueprint's definition, and return it.

        Args:
            namespace: The colony name in the metadata.
            name: The blueprint's name.
            initiatorid: The caller's id.
            initiatorname: The caller's name.
            force: Whether to increment the generation and pass `force=True` to the handler.

        Raises:
            NotFoundError: If the blueprint does not exist.
            SchemaError: If the namespace has no definition of its kind with a handler.
        """
        data, initiator = self._data, _initiator(initiatorid, initiatorname)

        def step(run: Step) -> Process:
            blueprint = _existing(run, namespace, name)
            handler = _handler(data, blueprint)
            if not is_complete(handler):
                raise SchemaError(f"blueprint kind {blueprint.kind!r:.80} has no handler")
            if not force:
                return submit_call(data, run, blueprint, handler, initiator)
            blueprint.metadata.generation += 1
            run.update("blueprints", blueprint.blueprintid, blueprint_fields(blueprint))
            return submit_call(data, run, blueprint, handler, initiator, force=True)

        return self._in_turn(namespace, step)

    def retire_blueprint(
        self, namespace: str, name: str, initiatorid: str = "", initiatorname: str = ""
    ) -> None:
        """Remove a blueprint, and submit the function `cleanup` to its handler's executor type.

        The cron is removed with the last blueprint of its kind and location. The history remains.

        Args:
            namespace: The colony name in the metadata.
            name: The blueprint's name.
            initiatorid: The caller's id.
            initiatorname: The caller's name.

        Raises:
            NotFoundError: If the blueprint does not exist.
        """
        data, initiator = self._data, _initiator(initiatorid, initiatorname)

        def step(run: Step) -> None:
            blueprint = _existing(run, namespace, name)
            run.delete("blueprints", blueprint.blueprintid)
            _detach(data, run, blueprint)
            cleanup = HandlerSpec(_handler(data, blueprint).executorType, "cleanup")
            if is_complete(cleanup):
                submit_call(data, run, blueprint, cleanup, initiator)

        self._in_turn(namespace, step)

    def retire_blueprint_definition(self, namespace: str, name: str) -> bool:
        """Remove a definition, unless its namespace has blueprints of its kind.

        Args:
            namespace: The colony name in the metadata.
            name: The definition's name.

        Returns:
            True if it was removed.

        Raises:
            NotFoundError: If the definition does not exist.
        """
        data = self._data
        check_texts(name=name)

        def step(run: Step) -> bool:
            named = {"namespace": namespace, "name": name}
            for found in run.find_committed("blueprintdefinitions", named):
                user = data.blueprints.find_one({"kind": found["kind"], "namespace": namespace})
                return user is None and run.delete("blueprintdefinitions", found.id)
            raise NotFoundError(f"{_named('blueprint definition', namespace, name)} does not exist")

        return self._in_turn(namespace, step)

    def _with_history(
        self, namespace: str, step: Callable[[Step], BlueprintHistory | None]
    ) -> None:
        """Run a step, and add the history entry that it returns."""
        data = self._data

        def recorded(run: Step) -> None:
            if (entry := step(run)) is not None:
                run.insert("blueprinthistory", *history_document(data, entry))

        try:
            self._in_turn(namespace, recorded)
        except ConsistencyError:  # a cluster's eventual collection cannot be in a transaction
            if (entry := self._in_turn(namespace, step)) is not None:
                data.blueprinthistory.insert(*history_document(data, entry))

    def _in_turn[T](self, namespace: str, step: Callable[[Step], T]) -> T:
        check_texts(namespace=namespace)
        counter = f"blueprints-{sha256(namespace.encode()).hexdigest()}"

        def counted(run: Step) -> T:
            count = run.get("security", counter, {"count": 0})["count"]
            run.put("security", counter, {"count": count + 1})
            return step(run)

        for _ in range(2):  # add_location and add_cron can each take a name before the commit
            with suppress(UniqueError):
                return self._atomically(counted)
        return self._atomically(counted)


def _copy(blueprint: Blueprint) -> Blueprint:
    copy = Blueprint.from_json(checked(blueprint, Blueprint, "blueprint").to_json())
    check_texts(kind=copy.kind, name=copy.metadata.name, locationname=copy.metadata.locationname)
    return copy


def _initiator(initiatorid: str, initiatorname: str) -> Initiator:
    check_texts(initiatorid=initiatorid, initiatorname=initiatorname)
    return initiatorid, initiatorname


def _named(what: str, namespace: str, name: str) -> str:
    return f"{what} {name!r:.80} in namespace {namespace!r:.80}"


def _existing(step: Step, namespace: str, name: str) -> Blueprint:
    check_texts(name=name)
    found = step.find_committed("blueprints", {"namespace": namespace, "name": name})
    if not found:
        raise NotFoundError(f"{_named('blueprint', namespace, name)} does not exist")
    return blueprint_of(found[0])


def _handler(data: Data, blueprint: Blueprint) -> HandlerSpec:
    definition = definition_of_kind(data, blueprint.metadata.colonyname, blueprint.kind)
    return HandlerSpec() if definition is None else definition.spec.handler


def _validate(data: Data, blueprint: Blueprint) -> HandlerSpec:
    """Check a blueprint against its definition, and return the definition's handler."""
    namespace, kind = blueprint.metadata.colonyname, blueprint.kind
    if not kind:
        raise SchemaError("a blueprint's kind is required")
    definition = definition_of_kind(data, namespace, kind)
    if definition is None:
        raise SchemaError(
            f"BlueprintDefinition for kind {kind!r:.80} not found in namespace {namespace!r:.80}. "
            "Add the definition first"
        )
    if definition.spec.schema is not None:
        check_spec(blueprint.spec, definition.spec.schema)
    return definition.spec.handler


def _announce(
    data: Data, step: Step, blueprint: Blueprint, handler: HandlerSpec, initiator: Initiator
) -> None:
    """Have a new generation reconciled."""
    if is_complete(handler):
        submit_call(data, step, blueprint, handler, initiator)


def _attach(
    data: Data, step: Step, blueprint: Blueprint, handler: HandlerSpec, initiator: Initiator
) -> None:
    """Add a blueprint's location and cron, unless they exist."""
    colony_name, name = blueprint.metadata.colonyname, blueprint.metadata.locationname
    if name and data.locations.find_one({"colonyname": colony_name, "name": name}) is None:
        description = f"Auto-created from blueprint {blueprint.metadata.name}"
        location = Location(name=name, colonyname=colony_name, description=description)
        step.insert("locations", *location_document(data, location))
    if is_complete(handler):
        add_missing_cron(data, step, blueprint, handler, initiator)


def _detach(data: Data, step: Step, blueprint: Blueprint) -> None:
    """Remove a blueprint's cron, unless another blueprint uses it."""
    metadata, cron = blueprint.metadata, cron_filter(blueprint)
    location = metadata.locationname.casefold()
    alike = {"kind": blueprint.kind, "namespace": metadata.colonyname, "location": location}
    others = (each for each in data.blueprints.find(alike) if each.id != blueprint.blueprintid)
    if not any(cron_filter(blueprint_of(each)) == cron for each in others):
        step.remove("crons", cron)
