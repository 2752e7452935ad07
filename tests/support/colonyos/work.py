"""Processes and workflows on a site, through its messages."""

from support.colonyos.sites import COLONY, spec


def submit(site, **fields) -> str:
    return site.call(site.user, "submitfuncspec", spec=spec(**fields))["processid"]


def assign(site, executor=None) -> dict:
    return site.call(executor or site.executor, "assignprocess", colonyname=COLONY, timeout=-1)


def running(site, **fields) -> str:
    """Submit a process and assign it. The queue must be empty."""
    id = submit(site, **fields)
    assert assign(site)["processid"] == id
    return id


def process(site, id) -> dict:
    return site.call(site.user, "getprocess", processid=id)


def chain(*names, colony=COLONY, **fields) -> dict:
    """A workflow as JSON, in which each node depends on the one before."""
    specs = [
        spec(colony, conditions={"dependencies": [*names[:at][-1:]]}, nodename=name, **fields)
        for at, name in enumerate(names)
    ]
    return {"colonyname": colony, "functionspecs": specs}
