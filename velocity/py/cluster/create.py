"""Prepares the directory of a cluster's first node, so that no command line has to create one."""

from __future__ import annotations

import os
from contextlib import closing

from velocity._core.errors import ConfigError
from velocity.py.cluster.bootstrap import bootstrap
from velocity.py.cluster.node.log_store import EngineLogStore
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import supported_versions
from velocity.py.config.cluster import ClusterConfig
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.records.enums import StorageMode

UNUSED_ADDRESS = "localhost:0"  # the node reports its address when it starts


def create_cluster(directory: str, name: str) -> None:
    """Make `name` the only member of a new cluster, with the data that the directory has.

    Raises ConfigError if the directory already belongs to a node.
    """
    cluster = ClusterConfig(name, UNUSED_ADDRESS)
    members = Members((name,), version=supported_versions()[0])
    journal = os.path.join(directory, "journal")
    if os.path.exists(journal):
        raise ConfigError(f"{directory} is already the data directory of a cluster node")
    config = Config(directory, storage_mode=StorageMode.PERSISTENT)
    with closing(EmbeddedBackend(config)) as local:
        bootstrap(local.engine, config, cluster)
        EngineLogStore(journal, name, members, 1).close()
