"""A node of a cluster in a process of its own, whose executor takes processes until it is killed."""

from __future__ import annotations

import json
import sys
from pathlib import Path

from support.cluster.clusters import Cluster
from velocity.py.colonyos import ColonyOSAdapter

COLONY, TYPE = "dev", "python"


def claims(adapter, executor):
    """The ids of the processes that an executor gets, until there is none."""
    while process := adapter.select_and_assign(COLONY, executor, executor, TYPE, ""):
        yield process.processid


if __name__ == "__main__":
    directory, addresses, name = json.loads(sys.argv[1])
    cluster = Cluster(Path(directory), len(addresses))
    cluster.addresses = addresses
    db = cluster.start(name)
    print("ready", flush=True)
    sys.stdin.readline()
    for id in claims(ColonyOSAdapter(db), name):
        print(id, flush=True)
