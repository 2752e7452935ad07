"""A cluster node in its own process, whose executor claims processes until it is killed."""

import json
import sys
from pathlib import Path

from support.cluster.clusters import Cluster
from velocity.py.colonyos import ColonyOSAdapter

COLONY, TYPE = "dev", "python"


def claims(adapter, executor):
    """Yield the ids of the processes assigned to an executor, until none is left."""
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
