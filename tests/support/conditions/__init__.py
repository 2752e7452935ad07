"""The conditions that `--condition` selects: states in which a database must give the same results."""

import contextlib
from dataclasses import replace
from functools import cache
from itertools import product

import pytest

from support.backends import BACKENDS, Backend
from support.conditions.busy import Busy
from support.conditions.cold import Cold
from support.conditions.full import Full
from support.conditions.restarted import Restarted

CONDITIONS = {"cold": Cold, "restarted": Restarted, "busy": Busy, "full": Full}
WAYS_IN = (
    *("embedded", "served", "shared", "tcp", "tls", "role"),
    *("asyncio", "asyncio-tcp", "strong", "strong-client"),
)


@cache
def under(name: str, backend: Backend, needs: frozenset[str] = frozenset()) -> Backend:
    """Return the backend under a condition, for a test with these needs."""
    kind = CONDITIONS[name]

    @contextlib.contextmanager
    def deploy(settings):
        with backend.deploy(kind.prepare(settings)) as endpoint:
            if settings.get("read_only"):
                yield endpoint
                return
            with contextlib.closing(kind(endpoint, settings, needs)) as condition:
                yield replace(endpoint, open=condition.open, has_servers=True)

    return replace(
        backend,
        deploy=deploy,
        lacks=backend.lacks | kind.lacks | {"internals"},
        modes=kind.modes_of(backend),
        api_only=True,
        discard=lambda path: (kind.discard(path), backend.discard(path)),
    )


def pairs(conditions=CONDITIONS, ways=WAYS_IN):
    """Parameters `backend` and `mode` for each way in under each condition.

    Those of TCP are part of `make test`. A full database is tried in memory and on disk.
    """
    found = []
    for condition, way in product(conditions, ways):
        backend = under(condition, BACKENDS[way])
        modes = {backend.modes[-1], backend.modes[0 if condition == "full" else -1]}
        marks = () if way == "tcp" else pytest.mark.slow
        found += [pytest.param(f"{way}+{condition}", mode, marks=marks) for mode in sorted(modes)]
    return found


def assert_imposed(db, names):
    """Fail unless each of these methods has been called under the condition."""
    condition = db._layer
    names = filter(condition.must_work, names)
    missed = sorted(name for name in names if not condition.imposed[name])
    assert not missed, f"never called under the condition: {missed}"
