"""The HTTP server."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from aiohttp import web

from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.context import open_context
from velocity.py.colonyos.server.dispatch import answer
from velocity.py.colonyos.server.listener import Listener
from velocity.py.colonyos.server.settings import ServerSettings


@asynccontextmanager
async def serving(
    adapter: ColonyOSAdapter, settings: ServerSettings, listener: Listener | None = None
) -> AsyncIterator[int]:
    """Serve requests while the block runs. Yields the port."""
    listener = listener or Listener(settings.host, settings.port)
    settings = replace(settings, port=listener.port)
    async with open_context(adapter, settings) as context:

        async def api(request: web.Request) -> web.Response:
            def is_connected() -> bool:
                return request.transport is not None and not request.transport.is_closing()

            reply = await answer(context, await request.read(), is_connected)
            return web.Response(
                status=reply.status, body=reply.body, content_type="application/json"
            )

        application = web.Application()
        application.router.add_post("/api", api)
        runner = web.AppRunner(application, access_log=None, handler_cancellation=True)
        await runner.setup()
        try:
            await web.SockSite(
                runner, listener, ssl_context=listener.tls and listener.tls()
            ).start()
            yield runner.addresses[0][1]
        finally:
            context.stop_waiting()
            await runner.cleanup()
