"""The cost of each message type, which decides where it runs. The default is MODERATE."""

from velocity.py.colonyos.server.workers import Cost

# These handlers change nothing in memory before their first write, and call `before_commit_wait`
# before they wait or begin work without a small bound.
_BOUNDED = (
    "addattributemsg",
    "addexecutorlogmsg",
    "addlogmsg",
    "assignprocessmsg",
    "closefailedmsg",
    "closesuccessfulmsg",
    "getattributemsg",
    "getcolonymsg",
    "getexecutormsg",
    "getexecutorbyidmsg",
    "getpausestatusmsg",
    "getprocessmsg",
    "getusermsg",
    "getuserbyidmsg",
    "setoutputmsg",
    "submitfuncspecmsg",
    "versionmsg",
)
_BULK = (
    "cancelprocessgraphmsg",
    "createsnapshotmsg",
    "getblueprintdefinitionsmsg",
    "getblueprinthistorymsg",
    "getblueprintsmsg",
    "getcoloniesmsg",
    "getcronsmsg",
    "getexecutorsmsg",
    "getfilelabelsmsg",
    "getfilesmsg",
    "getfunctionsmsg",
    "getgeneratorsmsg",
    "getlocationsmsg",
    "getlogsmsg",
    "getprocessesmsg",
    "getprocessgraphmsg",
    "getprocessgraphsmsg",
    "getprocesshistmsg",
    "getsnapshotsmsg",
    "getusersmsg",
    "removeallprocessesmsg",
    "removeallprocessgraphsmsg",
    "removeallsnapshotmsg",
    "removecolonymsg",
    "removeprocessgraphmsg",
    "searchlogsmsg",
)

COSTS = dict.fromkeys(_BOUNDED, Cost.BOUNDED) | dict.fromkeys(_BULK, Cost.BULK)
