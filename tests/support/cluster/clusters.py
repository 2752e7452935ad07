"""Clusters whose nodes run in this process. See nodes.py for separate processes."""

import socket
from pathlib import Path

from support.waiting import DEADLINE, accept, eventually
from velocity import ClusterConfig, Config, VelocityDB

ROOT = Path(__file__).parents[3]


def free_ports(count):
    """Return ports on which a connection has just been closed.

    For a minute the system does not assign them to other tests, but they can be bound explicitly.
    """
    ports = []
    for _ in range(count):
        with (
            socket.create_server(("127.0.0.1", 0)) as listener,
            socket.create_connection(listener.getsockname(), timeout=DEADLINE),
        ):
            accept(listener).close()
            ports.append(listener.getsockname()[1])
    return ports


class Cluster:
    """Nodes n1, n2, ... in subdirectories of a directory."""

    def __init__(self, directory, count=3, **settings):
        self.directory, self.settings = directory, settings
        self.addresses = {
            f"n{n}": f"127.0.0.1:{port}" for n, port in enumerate(free_ports(count), 1)
        }
        self.nodes = {}

    def __enter__(self):
        for name in self.addresses:
            self.start(name)
        eventually(lambda: all(db.cluster.leader() for db in self.nodes.values()))
        return self

    def __exit__(self, *error):
        for db in self.nodes.values():
            db.close()

    def config(self, name):
        peers = {other: address for other, address in self.addresses.items() if other != name}
        cluster = ClusterConfig(name, self.addresses[name], peers)
        return Config(self.directory / name, cluster=cluster, **self.settings)

    def start(self, name):
        self.nodes[name] = VelocityDB(self.config(name))
        return self.nodes[name]

    def join(self, name, through, **about):
        """Add a node to the running cluster."""
        address = f"127.0.0.1:{free_ports(1)[0]}"
        cluster = ClusterConfig(name, address, join=self.addresses[through], **about)
        self.nodes[name] = VelocityDB(
            Config(self.directory / name, cluster=cluster, **self.settings)
        )
        self.addresses[name] = address
        return self.nodes[name]

    def stop(self, name):
        self.nodes.pop(name).close()

    def agree(self):
        """Assert that all nodes have the same documents, including versions and timestamps."""
        replicas = [db._backend.node.replica for db in self.nodes.values()]

        def states():
            """Return None if a node applied an entry during the scan."""
            before = {each.applied for each in replicas}
            if len(before) > 1 or any(each.has_expired() for each in replicas):
                return None
            found = [
                {
                    (c, d.id): (d.fields, d.version, d._stamp, d.created, d.expires)
                    for c in each.db.list_collections()
                    for d in each.db[c].scan()
                    if d.id != "at"
                }
                for each in replicas
            ]
            return found if {each.applied for each in replicas} == before else None

        for db in self.nodes.values():
            db.list_collections()  # waits until the node has caught up
        first, *others = eventually(states)
        assert all(state == first for state in others)
        return first
