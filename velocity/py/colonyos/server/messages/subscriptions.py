"""Subscriptions to the states of processes."""

from collections.abc import AsyncIterator

from velocity._core.document import Document
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.server.access import COLONY, MessageTable, Request, Role
from velocity.py.colonyos.server.messages.targets import PROCESS_DOCUMENT
from velocity.py.colonyos.server.waiting.subscriptions import ProcessSubscriber, Subscriber
from velocity.py.colonyos.types.process import Process

messages = MessageTable()

BATCH = 100  # processes per call in a worker thread


@messages.add("subscribeprocessmsg", Role.MEMBER, PROCESS_DOCUMENT)
async def subscribe_process(request: Request, process: Document) -> AsyncIterator[Process]:
    context, colony, state = request.context, process["colonyname"], request.integer("state")
    with context.subscribers.open(request.integer("timeout"), colony, request.caller) as wait:
        subscriber = ProcessSubscriber(wait, process, state)
        with context.subscriptions.to_process(subscriber):
            while processes := await _next_batch(request, colony, subscriber):
                for each in processes:
                    yield each


@messages.add("subscribeprocessesmsg", Role.MEMBER, COLONY, "subscribeprocessmsg")
async def subscribe_processes(request: Request, colony: str) -> AsyncIterator[Process]:
    context = request.context
    topic = (colony, request.text("executortype"), request.integer("state"))
    with context.subscribers.open(request.integer("timeout"), colony, request.caller) as wait:
        subscriber = Subscriber(wait)
        with context.subscriptions.to_topic(topic, subscriber):
            while processes := await _next_batch(request, colony, subscriber):
                for each in processes:
                    yield each


async def _next_batch(request: Request, colony: str, subscriber: Subscriber) -> list[Process]:
    """Wait for processes. Return none at the timeout."""
    context = request.context
    while not subscriber.queue:
        if subscriber.error is not None:
            raise subscriber.error
        if not await subscriber.wait.until_woken():
            context.subscribers.check_running()
            return []
        if isinstance(subscriber, ProcessSubscriber) and subscriber.must_read:
            subscriber.must_read = False
            subscriber.notice(
                await context.workers.run(_read, request, subscriber.id, colony=colony)
            )
    batch, subscriber.queue = subscriber.queue[:BATCH], subscriber.queue[BATCH:]
    return await context.workers.run(_prepare, request, colony, batch, colony=colony)


def _read(request: Request, id: str) -> Document | None:
    return request.adapter.db["processes"].get(id)


def _prepare(request: Request, colony: str, documents: list[Document]) -> list[Process]:
    """Check that the caller is still a member."""
    request.authorize(Role.MEMBER, colony)
    return [process_of(request.adapter._data, each) for each in documents]
