"""The backend of a TCP client, whose traffic meter.c can count."""

from __future__ import annotations

from contextlib import closing, contextmanager
from dataclasses import replace

import velocity
from support import backends
from support.waiting import DEADLINE


@contextmanager
def deploy(settings):
    with (
        velocity.open(**settings) as owner,
        closing(velocity.serve(owner, "127.0.0.1:0")) as server,
    ):
        yield backends.by_connecting(server.addresses[0], owner, timeout=DEADLINE)


def backend_named(name: str) -> backends.Backend:
    if name == "tcp":
        return replace(backends.BACKENDS["served"], name=name, deploy=deploy)
    return backends.backend_named(name)
