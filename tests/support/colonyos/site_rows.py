"""Writes objects to ColonyOS's tables, in the encodings that the Go server uses."""

import json
from dataclasses import astuple

from velocity import colonyos as c


def _json(value):
    """Go writes an absent list or map as null."""
    return json.dumps(value or None)


def _dicts(objects):
    return _json([each.to_dict() for each in objects])


def _process(p):
    spec, needs = p.spec, p.spec.conditions
    return (
        *(p.processid, needs.colonyname, needs.executornames or None, p.assignedexecutorid),
        *(p.state, p.isassigned, needs.executortype, p.submissiontime, p.starttime, p.endtime),
        *(p.waitdeadline, p.execdeadline, p.errors or None, spec.nodename, spec.funcname),
        *(_json(spec.args), _json(spec.kwargs), spec.maxwaittime, spec.maxexectime, p.retries),
        *(spec.maxretries, needs.dependencies, spec.priority, p.prioritytime, p.waitforparents),
        *(p.parents or None, p.children, p.processgraphid, _json(p.input), json.dumps(p.output)),
        *(spec.label, spec.fs.to_json(), needs.nodes, c.millicores(needs.cpu), needs.processes),
        *(needs.processespernode, c.size_bytes(needs.mem), c.size_bytes(needs.storage)),
        *(needs.gpu.name, str(needs.gpu.count), c.size_bytes(needs.gpu.mem), needs.walltime),
        *(p.initiatorid, p.initiatorname, "", spec.channels or None, needs.locationname),
    )


def _executor(e):
    return (
        *(f"{e.colonyname}:{e.executorname}", e.executortype, e.executorid, e.colonyname, e.state),
        *(e.requirefuncreg, e.commissiontime, e.lastheardfromtime, 0.0, 0.0, "", ""),
        *(_dicts(e.capabilities.hardware), _dicts(e.capabilities.software)),
        *(e.allocations.to_json(), None, e.blueprintid, e.blueprintgen, e.locationname),
    )


def _rows(o, added):
    """Yield the table and the values, in the order of its columns, of each row of an object."""
    values = astuple(o)
    match o:
        case c.Colony():
            yield "colonies", (o.name, o.colonyid)
        case c.User():
            yield "users", (f"{o.colonyname}:{o.name}", o.userid, o.colonyname, o.email, o.phone)
        case c.Location():
            yield "locations", (f"{o.colonyname}:{o.name}", o.locationid, *values[2:])
        case c.Executor():
            yield "executors", _executor(o)
        case c.Function():
            yield "functions", (*values[:6], _dicts(o.args) if o.args else "", *values[7:])
        case c.ProcessGraph():
            yield "processgraphs", (values[0], *values[3:9], *values[1:3])
        case c.Process():
            yield "processes", _process(o)
            for each in o.attributes:
                yield from _rows(each, o.submissiontime)
        case c.Attribute():
            named = (o.attributeid, o.key, o.value, o.attributetype)
            yield "attributes", (*named, *values[1:4], added, o.state)
        case c.Generator():
            yield "generators", (values[0], *values[3:8], o.lastrun, o.firstpack, *values[1:3])
        case c.GeneratorArg():
            yield "generatorargs", values
        case c.Cron():
            yield "crons", (values[0], *values[3:13], *values[1:3])
        case c.Log():
            yield "logs", (*values[:3], o.timestamp, o.message, added)
        case c.File():
            yield "files", (*values[:8], o.added, o.ref.protocol, *astuple(o.ref.s3object))
        case c.Snapshot():
            yield "snapshots", (*values[:3], f"{o.colonyname}:{o.name}", *values[4:])
        case c.BlueprintDefinition():
            named = (values[0], o.metadata.colonyname, o.metadata.name)
            kind = (o.spec.group, o.spec.version, o.spec.names.kind)
            yield "blueprintdefinitions", (*named, *kind, o.to_json())
        case c.Blueprint():
            named = (values[0], o.metadata.colonyname, o.metadata.name)
            yield "blueprints", (*named, o.kind, o.to_json())
        case c.BlueprintHistory():
            content = (_json(o.spec), _json(o.status), o.timestamp.replace(tzinfo=None))
            yield "blueprint_history", (*values[:6], *content, *values[9:])


def insert(connection, objects, added):
    """Insert the rows of the objects. `added` yields the times of log lines."""
    for each in objects:
        for table, values in _rows(each, next(added)):
            marks = ", ".join(["%s"] * len(values))
            connection.execute(f"INSERT INTO prod_{table} VALUES ({marks})", values)
