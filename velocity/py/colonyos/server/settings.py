"""The settings of a ColonyOS server."""

from dataclasses import dataclass
from datetime import UTC, tzinfo

from velocity.py.platform.cgroup import budget


@dataclass(frozen=True)
class ServerSettings:
    """Times are in seconds."""

    version: str = ""  # of VelocityDB, as reported to clients
    host: str = "127.0.0.1"
    port: int = 50080
    tls: bool = False
    zone: tzinfo = UTC  # of replies, and of the cron expressions that name none
    timeout_period: float = 1.0
    cron_period: float = 1.0
    generator_period: float = 1.0
    cleanup_period: float = 60.0  # of stale executors and of retention
    stale_executor_age: int = 600
    retention: int | None = None  # the age at which logs and successful work are removed
    retention_unsuccessful: bool = False  # also remove failed and cancelled work
    allow_reregistration: bool = False
    verbose: bool = False
    request_max: int = 64 << 20  # bytes; 1,000 of JSON for each process of the largest workflow
    bodies_max: int = max(request_max, budget(256 << 20, 8))  # bytes of all requests in flight
    connections_max: int = 16_384
    pending_max: int = 4096  # calls that run in a worker thread or wait for one
    request_timeout: float = 30.0  # for a first request to arrive, and for a pause in a body
    idle_timeout: float = 300.0  # longer than clients and proxies keep an idle connection
    shutdown_timeout: float = 20.0  # for the requests in flight
    long_polls_max: int = 10_000
    subscriptions_max: int = 4000
    new_sockets_max: int = 1024  # WebSockets that have not sent a request
    channel_bytes_max: int = budget(512 << 20, 4)
