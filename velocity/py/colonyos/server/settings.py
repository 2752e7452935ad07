"""The settings of a ColonyOS server."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class ServerSettings:
    """Times are in seconds."""

    host: str = "127.0.0.1"
    port: int = 50080
    tls: bool = False
    cron_period: float = 1.0
    generator_period: float = 1.0
    allow_reregistration: bool = False
