"""The state that all requests of a server share."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.callers import Callers
from velocity.py.colonyos.server.roles import Roles
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.waiting.assigner import Assigner
from velocity.py.colonyos.server.waiting.channels import Channels
from velocity.py.colonyos.server.waiting.feed import Feed
from velocity.py.colonyos.server.waiting.returns import Returns
from velocity.py.colonyos.server.waiting.subscriptions import Subscriptions
from velocity.py.colonyos.server.waiting.waits import Waits
from velocity.py.colonyos.server.workers import Workers
from velocity.py.colonyos.storage.holds import PAUSED

# The seconds by which a busy server may be late to notice a write that no request to it has made.
PROCESSES_DELAY, NODE_PROCESSES_DELAY, PAUSES_DELAY = 0.05, 0.002, 0.1


class Context:
    def __init__(
        self, adapter: ColonyOSAdapter, settings: ServerSettings, workers: Workers, returns: Returns
    ) -> None:
        self.adapter, self.settings, self.workers = adapter, settings, workers
        self.roles = Roles(adapter)
        self.callers = Callers()
        delay = PROCESSES_DELAY if adapter.db.config.cluster is None else NODE_PROCESSES_DELAY
        self.process_feed = processes = Feed(lambda: adapter.db["processes"].watch(), delay)
        pauses = Feed(lambda: adapter.db["security"].watch({"_id": PAUSED}), PAUSES_DELAY)
        self.feeds = (processes, pauses)
        self.long_polls = Waits("waiting executors", settings.long_polls_max)
        self.assigner = Assigner(adapter, workers, returns, processes, pauses, self.long_polls)
        self.new_sockets = Waits("WebSockets without a request", settings.new_sockets_max)
        self.subscribers = Waits("subscriptions", settings.subscriptions_max)
        self.subscriptions = Subscriptions(processes)
        self.channels = Channels(adapter, workers, processes, settings.channel_bytes_max)

    def stop_waiting(self) -> None:
        """End all long polls and subscriptions, and reject new ones. Shutdown begins with this."""
        for waits in (self.long_polls, self.new_sockets, self.subscribers):
            waits.stop()


@asynccontextmanager
async def open_context(
    adapter: ColonyOSAdapter, settings: ServerSettings
) -> AsyncIterator[Context]:
    # The workers finish first, because a claim that is still running may have to be undone.
    with closing(Returns(adapter)) as returns:
        async with Workers(adapter.db) as workers:
            context = Context(adapter, settings, workers, returns)
            try:
                yield context
            finally:
                for feed in context.feeds:
                    await feed.close()
