"""The workload as a WSGI and an ASGI application, which opens the database when it is imported."""

import asyncio

from support.exactly_once.workload import open_shared, run_each_operation

db = open_shared()
db["counters"].get("all")  # a preloading parent has used the handle before it forks


def wsgi(environ, start_response):
    run_each_operation(db)
    start_response("200 OK", [("Content-Length", "0")])
    return []


async def asgi(scope, receive, send):
    await asyncio.to_thread(run_each_operation, db)
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": b""})
