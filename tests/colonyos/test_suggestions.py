"""Errors of the adapter suggest the nearest name for a misspelt one."""

import pytest

from velocity import Config, ConfigError, QueryError, SchemaError
from velocity.colonyos import ColonyOSAdapter, Conditions, Cron, FunctionSpec, WorkflowSpec


@pytest.mark.parametrize(
    ("consistency", "ending"),
    [
        ({"log": "quorum"}, "collection 'log'. Did you mean 'logs'?"),
        ({"zzz": "quorum"}, "collection 'zzz'"),
        ({"logs": "qourum"}, "got 'qourum'. Did you mean 'quorum'?"),
        ({"logs": 5}, "got 5"),
    ],
)
def test_unknown_collection_or_consistency_level(consistency, ending):
    with pytest.raises(ConfigError) as raised:
        ColonyOSAdapter(Config(storage_mode="memory-only"), consistency=consistency)
    assert str(raised.value).endswith(ending)


@pytest.mark.parametrize(
    ("expression", "hint"),
    [("@dayly", "Did you mean '@daily'"), ("@x", "expected one of @yearly, ")],
)
def test_unknown_cron_descriptor(expression, hint):
    with pytest.raises(QueryError, match=hint):
        Cron(cronexpression=expression).next_run()


def test_unknown_workflow_dependency():
    specs = [
        FunctionSpec(nodename="extract"),
        FunctionSpec(nodename="load", conditions=Conditions(dependencies=["extarct"])),
    ]
    with ColonyOSAdapter(Config(storage_mode="memory-only")) as adapter:
        with pytest.raises(SchemaError, match="unknown node 'extarct'. Did you mean 'extract'"):
            adapter.add_workflow("dev", WorkflowSpec(functionspecs=specs))
