"""Makes the checks of api/sampling.py without blocking the event loop."""

from __future__ import annotations

from velocity.py.api.collection import Collection
from velocity.py.api.sampling import Check, Sampler
from velocity.py.runtime.runner import Runner


async def review(
    sampler: Sampler, collection: Collection, checks: list[Check], runner: Runner
) -> None:
    """Like `Sampler.review`. Warnings are issued in the calling task."""
    if due := sampler.due(checks):
        await runner.wait(sampler.examine, collection, due)
    sampler.report(checks)
