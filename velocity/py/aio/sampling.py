"""Makes the checks of api/checks/sampling.py without blocking the event loop."""

from collections.abc import Awaitable
from typing import Any

from velocity._core.limits import within
from velocity._core.usage import advisory
from velocity.py.api.checks.sampling import SAMPLE_TIMEOUT, Check, Sampler, sampler_of
from velocity.py.api.checks.usage import argument_checks, query_of
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.runtime.runner import Runner


def pending_review(
    wrapper: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Awaitable[None] | None:
    """Like `check_query`, for a call of a collection, a database or a transaction."""
    owner, runner = wrapper._sync, wrapper._runner
    if hasattr(owner, "_number"):
        checks = argument_checks(owner, query_of(name, args, kwargs))
        return review(sampler_of(owner), owner, checks, runner) if checks else None
    # A lookup may block, so the last handle of the name decides whether one is worthwhile.
    db = getattr(owner, "_db", owner)
    last = db._handles.get(args[0]) if args and isinstance(args[0], str) else None
    query = query_of(name, args[1:], kwargs)
    if last is None or not argument_checks(last, query):
        return None
    return _review_by_name(db, args[0], query, runner)


async def _review_by_name(db: VelocityDB, name: str, query: Any, runner: Runner) -> None:
    with advisory():
        collection = await runner.wait(within, SAMPLE_TIMEOUT, db.collection, name)
        await review(sampler_of(collection), collection, argument_checks(collection, query), runner)


async def review(
    sampler: Sampler, collection: Collection, checks: list[Check], runner: Runner
) -> None:
    """Like `Sampler.review`. Warnings are issued in the calling task."""
    if due := sampler.due(checks):
        await runner.wait(sampler.examine, collection, due)
    sampler.report(checks)
