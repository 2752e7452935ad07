"""Makes the checks of api/sampling.py without blocking the event loop."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Any

from velocity._core.usage import caller_level, forwarder
from velocity.py.api.collection import Collection
from velocity.py.api.sampling import Check, Sampler
from velocity.py.api.usage import argument_checks, named_handle, query_of
from velocity.py.runtime.runner import Runner


@forwarder
def pending_review(
    wrapper: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Awaitable[None] | None:
    """Like `check_query`, for a call of a collection, a database or a transaction."""
    handle = wrapper._sync
    if not hasattr(handle, "_number"):
        handle, args = named_handle(handle, args), args[1:]
    if handle is None or not (
        checks := argument_checks(handle, query_of(name, args, kwargs), caller_level)
    ):
        return None
    return review(handle._sampler, handle, checks, wrapper._runner)


async def review(
    sampler: Sampler, collection: Collection, checks: list[Check], runner: Runner
) -> None:
    """Like `Sampler.review`. Warnings are issued in the calling task."""
    if due := sampler.due(checks):
        await runner.wait(sampler.examine, collection, due)
    sampler.report(checks)
