"""NodeBackend: the database of a cluster node. It starts and stops the node, its server and its
threads. Its base class, in router.py, routes the calls.
"""

import os
from contextlib import ExitStack
from functools import partial

from velocity._core.errors import (
    ConfigError,
    CorruptionError,
)
from velocity._core.limits import FullCollectionDelay
from velocity.py.api.database import VelocityDB
from velocity.py.api.reads.watch import Watch
from velocity.py.cluster.backup import remove_temporary
from velocity.py.cluster.bootstrap import bootstrap
from velocity.py.cluster.monitoring import NodeAdmin
from velocity.py.cluster.node.admission import admit_load
from velocity.py.cluster.node.batching import RequestBatcher
from velocity.py.cluster.node.join import enter_cluster
from velocity.py.cluster.node.lifecycle import ManagedNode
from velocity.py.cluster.node.links import IncomingLinks
from velocity.py.cluster.node.sender import Sender
from velocity.py.cluster.node.settings import settings_in
from velocity.py.cluster.raft.log import REPLACE_NODE
from velocity.py.cluster.router import ConsistencyRouter
from velocity.py.cluster.upkeep import Upkeep
from velocity.py.cluster.writes.steps import prepare_index, prepare_schema
from velocity.py.config.cluster import ClusterConfig
from velocity.py.config.settings import Config
from velocity.py.records.enums import VOTERS_FEW
from velocity.py.runtime.threads import in_greenlet
from velocity.py.server.clients import NodeHooks
from velocity.py.server.serving import Server
from velocity.py.server.sockets import ListeningSocket
from velocity.py.wire.addresses import address_of

REPLICA_SETTINGS = (
    "storage_mode", "cache_size", "max_memory", "default", "sync_writes", "flush_interval",
    "timeout", "history_size", "history_age",
)  # fmt: skip
_FULL_COLLECTION_DELAY = FullCollectionDelay()  # a pass over a large result would stop Raft
_CORRUPT_NODE = f"If the other nodes are intact, no restore or repair is needed. {REPLACE_NODE}"


class NodeBackend(ConsistencyRouter):
    """The backend of VelocityDB(Config(cluster=...))."""

    node: ManagedNode
    server: Server | None = None
    has_queue_rules = True

    def __init__(self, config: Config) -> None:
        cluster, directory = _checked(config)
        super().__init__(config)
        try:
            remove_temporary(directory)
            bootstrap(self.engine, config, cluster)
            settings = {name: getattr(config, name) for name in REPLICA_SETTINGS}
            listener = ListeningSocket(address_of(cluster.listen))
            try:
                self.node = ManagedNode(
                    cluster, directory, settings_in(config), settings, self.engine
                )
            except BaseException as error:
                listener.socket.close()
                if isinstance(error, CorruptionError) and error.remedy is None:
                    error.amend(remedy=_CORRUPT_NODE)
                raise
        except BaseException:
            super().close()
            raise
        self._attach()
        self.admin = NodeAdmin(self.engine, config, self.node, self._names, directory)
        proposer = self.replicated.writer.proposer
        self.eventual.backend.shadow = self._replicated._handle
        self.eventual.backend.prepare_index = partial(prepare_index, proposer)
        self.eventual.backend.prepare_schema = partial(prepare_schema, proposer)
        self.eventual.backend.catch_up = partial(self.node.read_barrier, config.timeout)
        self.eventual.backend.admit = partial(admit_load, self.node)
        self.eventual.backend.whole = self
        self.node.replica.belong_to(self)
        self.node.replica.history.check_serving = self.node.check_serving
        self.node.grants = lambda: self.admin.access
        self.sender, self._links = Sender(self.node), IncomingLinks(self.node)
        self._protection = ExitStack()
        self._protection.enter_context(_FULL_COLLECTION_DELAY)
        try:
            self._start(cluster, listener)
        except BaseException:
            self.close()
            raise

    def _start(self, cluster: ClusterConfig, listener: ListeningSocket) -> None:
        """Serve clients and other nodes, and join the cluster."""
        node, timeout = self.node, self._config.timeout
        self.eventual.backend.resume_fills()
        batcher = RequestBatcher(
            node,
            timeout,
            lambda name: self.part_of(name) is self._replicated,
            self.replicated.needs_extra_acks,
            self.replicated.writer.is_ready,
            self.replicated.is_ready_for_queue,
        )
        self._hooks = NodeHooks(
            self._serve_call,
            lambda: node.replica.members.cluster,
            node.writes.ticket,
            batcher.begin,
            node.drive_if_pending,
            self._links.add,
        )
        self.server = Server(VelocityDB(backend=self), [listener], cluster.tls, node=self._hooks)
        node.on_failure, node.on_resume = self._on_failure, self._on_resume
        if node.fatal:  # it failed before on_failure was set
            self._on_failure()
        enter_cluster(node, cluster, timeout)
        node.start_thread("names", self._names.run)
        node.start_thread("upkeep", Upkeep(self.replicated).run)

    def serve_clients(self, listener: ListeningSocket) -> Server:
        """Serve clients, but not other nodes, on a further socket. The caller closes the server."""
        return Server(VelocityDB(backend=self), [listener], node=self._hooks._replace(link=None))

    def _stop_serving(self) -> None:
        if self.server is not None:
            self.server.close()
        self._links.close()  # last, because the calls in flight need them

    def _on_failure(self) -> None:
        self.sender.stop()
        self.sender.join()
        if self.node.fatal:
            self._stop_serving()  # its clients go to other nodes

    def _on_resume(self) -> None:
        self.sender = Sender(self.node)

    def close(self) -> None:
        try:
            if not self.closed:
                self._close_node()
        finally:
            super().close()

    def _close_node(self) -> None:
        try:
            self.node.share_commit_index()
            self.node.prepare_to_close()
            self._stop_serving()
        finally:
            self.sender.stop()
            self.node.close()  # fails the waiting calls
            self.sender.join()
            self._replicated.close()
            self._protection.close()

    def on_part_watched(self, watch: Watch) -> None:
        self.node.listeners.add_watch(watch)

    def prepare_for_tasks(self) -> None:
        self.replicated.prepare_for_tasks()


def _checked(config: Config) -> tuple[ClusterConfig, str]:
    """Return the cluster's settings, and the absolute directory: the program may call chdir."""
    cluster = config.cluster
    if not isinstance(cluster, ClusterConfig) or config.data_dir is None:
        raise ConfigError(
            "a cluster node requires a ClusterConfig as cluster, and a data_dir for its Raft log"
        )
    if in_greenlet():
        raise ConfigError(
            "a cluster node cannot run under gevent or eventlet. Start it with "
            "`velocity serve`, and use velocity.connect here"
        )
    factor = config.replication_factor or VOTERS_FEW
    voters = min(factor, len(cluster.names)) if cluster.join is None else factor
    if config.quorum_size is not None and config.quorum_size > voters:
        raise ConfigError(
            f"quorum_size must be at most the initial number of voters ({voters}), got "
            f"{config.quorum_size}"
        )
    return cluster, os.path.abspath(config.data_dir)
