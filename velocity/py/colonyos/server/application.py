"""Assembles a ColonyOS server, and shuts it down."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.connections import Connections
from velocity.py.colonyos.server.context import Context, open_context
from velocity.py.colonyos.server.listener import BoundSocket
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.routes import Routes
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.timers import running_timers


@asynccontextmanager
async def serving(
    adapter: ColonyOSAdapter,
    settings: ServerSettings,
    listener: BoundSocket | None = None,
    metrics: ServerMetrics | None = None,
) -> AsyncIterator[int]:
    """Serve requests while the block runs, then finish those in flight. Yields the port."""
    metrics = metrics or ServerMetrics(adapter)
    with listener or BoundSocket(settings.host, settings.port) as bound:
        settings = replace(settings, port=bound.port)
        async with open_context(adapter, settings) as context, running_timers(context, metrics):
            connections = Connections(bound, settings, Routes(context, metrics).handle)
            _add_gauges(metrics, context, connections)
            connections.start()
            try:
                yield bound.port
            finally:
                connections.stop_accepting()
                context.stop_waiting()
                await connections.close()


def _add_gauges(metrics: ServerMetrics, context: Context, connections: Connections) -> None:
    add = metrics.add_gauge
    add("connections", "Number of open connections.", lambda: len(connections))
    add("body_bytes", "Bytes that large requests hold in memory.", lambda: connections.bodies.total)
    add("pending_calls", "Number of queued or running calls.", lambda: context.workers.pending)
    add("waiting_executors", "Number of open long polls.", lambda: len(context.long_polls))
    add("subscriptions", "Number of open subscriptions.", lambda: len(context.subscribers))
    add("channel_bytes", "Bytes that channels hold in memory.", context.channels.size)
