"""Blueprints and definitions for tests."""

from velocity.colonyos import Blueprint, BlueprintDefinition, ValidationSchema


def definition(kind="App", colony="dev", schema=None, executortype="deployer", function="deploy"):
    made = BlueprintDefinition.create(
        kind.lower(), "example.org", "v1", kind, "all", "Namespaced", executortype, function
    )
    made.metadata.colonyname = colony
    made.spec.schema = None if schema is None else ValidationSchema.from_dict(schema)
    return made


def blueprint(name="web", kind="App", colony="dev", location="", **spec):
    made = Blueprint.create(kind, name, colony)
    made.metadata.locationname, made.spec = location, spec
    return made
