"""The settings of a ColonyOS server."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timezone, tzinfo


@dataclass(frozen=True)
class ServerSettings:
    """Times are in seconds."""

    host: str = "127.0.0.1"
    port: int = 50080
    tls: bool = False
    zone: tzinfo = timezone.utc  # of the cron expressions that name none
    timeout_period: float = 1.0
    cron_period: float = 1.0
    generator_period: float = 1.0
    cleanup_period: float = 60.0  # of stale executors and of retention
    stale_executor_age: float = 600.0
    retention: int | None = None  # the age at which logs and successful work are removed
    allow_reregistration: bool = False
    verbose: bool = False
