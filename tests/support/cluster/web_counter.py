"""A WSGI application that increments a counter on the nodes in the variable NODES."""

import json
import os

import velocity

tls = velocity.TLSConfig("certs/ca.pem", "certs/app.pem", "certs/app.key")
counts = velocity.connect(*os.environ["NODES"].split(), tls=tls, timeout=60)["counts"]


def application(environ, start_response):
    """Respond with the worker's process id, and the counter's version or an error's outcome."""
    try:
        result = counts.update("c", {"$inc": {"n": 1}})
    except velocity.UnavailableError as error:
        result = error.outcome
    start_response("200 OK", [("Content-Type", "application/json")])
    return [json.dumps([os.getpid(), result]).encode()]
