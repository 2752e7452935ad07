"""Sampler: reads a database's figures in the background, whether or not a browser is open."""

import threading
from typing import Any, NamedTuple

from velocity._core.errors import PermissionDeniedError, VelocityError
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.tools.console.history import History, Sample
from velocity.py.tools.console.queues.recorder import Recorder
from velocity.py.tools.console.redaction import redacted
from velocity.py.tools.console.sources import Source
from velocity.py.tools.console.subject import Access, Description, Subject
from velocity.py.tools.formats.errors import InputError

INTERVAL = 1.0  # seconds between samples
# Where a sample is expensive, as on MongoDB, the pause is this many times as long, up to a limit.
PAUSE_FACTOR, PAUSE_MAX = 10, 20.0
STOP_TIMEOUT = 1.0  # seconds to wait for a sample from a database that does not respond


class Status(NamedTuple):
    """The latest state of a database. During an outage, the description is the last known one."""

    access: Access
    description: Description
    started: float | None = None  # on steady_clock
    error: str | None = None


class Sampler:
    """Keeps the `status` and the `history` of a source up to date until it is closed."""

    def __init__(self, source: Source) -> None:
        self.source, self.history, self.queues = source, History(), Recorder(source)
        self.status = Status(source.subject.access, Description("Database", None))
        self._peers: list[str] = []
        self._closing = threading.Event()
        self._sample()
        self._thread = threading.Thread(target=self._run, name="velocity-sampler", daemon=True)
        self._thread.start()
        if source.subject.access is not Access.PROCESS:  # a server may use --http only for probes
            self.queues.start()

    def close(self) -> None:
        self._closing.set()
        self.queues.close(STOP_TIMEOUT)
        self._thread.join(STOP_TIMEOUT)

    def _run(self) -> None:
        pause = INTERVAL
        while not self._closing.wait(pause):
            began, pause = steady_clock(), INTERVAL
            self._sample()
            if self.status.error is not None:
                if not self._closing.is_set():
                    self.source.recover(self._peers)
            elif self.status.access is Access.STORAGE:
                pause = min(max(INTERVAL, PAUSE_FACTOR * (steady_clock() - began)), PAUSE_MAX)

    def _sample(self) -> None:
        try:
            self.source.maintain()
            self._record(self.source.subject)
        except Exception as error:  # sampling must continue
            if not isinstance(error, (VelocityError, InputError)) and self.status.error is None:
                logger.exception("web console: reading the statistics failed")
            self.history.interrupt()
            message = redacted(self.source.subject.message_of(error))
            self.status = self.status._replace(started=None, error=message)

    def _record(self, subject: Subject) -> None:
        description = subject.describe()
        try:
            figures, calls = dict(subject.figures()), subject.calls()
        except PermissionDeniedError:  # the console's own role is limited to some collections
            figures, calls = {}, {}
        now = steady_clock()
        if subject.access is Access.FILES:
            figures["batches"] = figures["sequence"]  # the only sign of the owner's activity
        elif figures.get("segments") == 0:  # in memory
            figures["disk_usage"] = figures["garbage_bytes"] = None
        if description.node is not None:
            figures |= self._cluster_figures(subject, description.node)
        self.history.add(Sample(now, description.instance, figures, calls))
        uptime = figures.get("uptime")
        self.status = Status(subject.access, description, None if uptime is None else now - uptime)

    def _cluster_figures(self, subject: Subject, node: str) -> dict[str, Any]:
        cluster = subject.db.cluster
        members = [member for member in cluster.members() if member.state != "left"]
        alive = sum(member.state == "alive" for member in members)
        self._peers = [member.address for member in members if member.node_id != node]
        lags = sorted(cluster.lags().items())  # pairs, because any text may be a node's id
        return {"lags": lags, "nodes_alive": alive, "nodes_down": len(members) - alive}
