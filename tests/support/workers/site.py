"""Site: a producer and a worker of one application, on a server that the test provides."""

import contextlib
import signal
import subprocess
import sys

import velocity
from support.cluster.deployment import environment_for
from support.processes.programs import Program
from support.queues import HOUR, counted
from support.schedulers import events, kill_group
from support.waiting import DEADLINE, eventually

QUEUES = {
    "velocity": "jobs",
    "django": "django_tasks_default",
    "celery": "celery_messages",
    "huey": "huey_site_queue",
    "apscheduler": "apscheduler_jobs_runs",
}


class Site(contextlib.ExitStack):
    """`timeout` is that of the worker's calls."""

    def __init__(self, kind, directory, lease=HOUR, timeout=DEADLINE):
        super().__init__()
        self.kind, self.directory = kind, directory
        self.address = f"unix:{directory}/socket"
        self._lease, self._timeout = lease, timeout
        self._producer = self.worker = None

    def _start(self, timeout, *arguments, **options):
        settings = {
            "SITE_DIRECTORY": str(self.directory),
            "SITE_URL": f"velocity://?socket={self.directory}/socket&timeout={timeout}",
            "SITE_LEASE": str(self._lease),
        }
        command = [sys.executable, "-m", f"support.workers.for_{self.kind}", *arguments]
        environment = environment_for(sys.executable) | settings
        program = Program(command, env=environment, start_new_session=True, **options)
        self.enter_context(program)
        self.callback(kill_group, program)
        return program

    def enqueue(self, *names):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self._producer = self._producer or self._start(DEADLINE, "produce", **pipes)
        print(*names, file=self._producer.stdin, flush=True)
        assert self._producer.stdout.readline() == "enqueued\n"

    def start_worker(self, graceful=signal.SIGTERM):
        """Huey and APScheduler must be told which signal stops them gracefully."""
        self.worker = self._start(self._timeout, "work", graceful.name)

    @property
    def events(self):
        return events(self.directory)

    def await_events(self, *names):
        """Fail at once if the worker exits."""
        eventually(
            lambda: self.events.keys() >= set(names) or self.worker.poll() is not None, every=0.02
        )
        assert self.worker.poll() is None

    def queue(self, db):
        return db.queue(QUEUES[self.kind], create=False, lease=HOUR)

    def unfinished(self, db):
        """The numbers of jobs in the states other than done."""
        counts = counted(self.queue(db))
        counts.pop("done", None)
        return counts

    def outlast_a_call(self):
        """Return once a call that the worker is making without a server must have failed."""
        for _ in range(2):
            with contextlib.suppress(velocity.UnavailableError):
                with velocity.connect(self.address, timeout=self._timeout) as db:
                    db.list_collections()
                raise AssertionError("the server is running")
