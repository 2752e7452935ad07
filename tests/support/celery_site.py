"""Runs the processes of the application in `celery_app`."""

import contextlib
import json

from support.celery_app import application
from support.schedulers import events, running
from support.waiting import DEADLINE, eventually, repeat_until
from velocity.py.integrations.databases import database


class Site(contextlib.ExitStack):
    """The processes of one application."""

    def __init__(self, directory, lease, url=None):
        super().__init__()
        self.directory, self.lease = directory, lease
        self.url = url or f"velocity://{directory}/db?timeout={DEADLINE}"

    @property
    def events(self):
        return events(self.directory)

    def start(self, *arguments, lease=None):
        ready, settings = self.events["ready"], (self.directory, self.url, lease or self.lease)
        program = self.enter_context(running("support.celery_app", *settings, *arguments))
        eventually(lambda: self.events["ready"] > ready or program.poll() is not None)
        assert self.events["ready"] > ready
        return program

    def worker(self, name, *arguments, lease=None):
        return self.start("worker", "-c2", f"--hostname={name}", *arguments, lease=lease)

    def supervise(self, finished, *arguments):
        """Restart a worker whenever it exits, until `finished()` is true."""
        for _ in repeat_until(finished):
            worker = self.worker("worker", *arguments)
            eventually(lambda worker=worker: finished() or worker.poll() is not None, every=0.05)

    def connect(self, **settings):
        """Return the tasks. The settings apply to this process, and to those that start later."""
        if settings:
            (self.directory / "settings.json").write_text(json.dumps(settings))
        self.app = self.enter_context(application(self.directory, self.url, self.lease))
        if self.url.startswith("velocity:"):
            self.db = database(self.url)
            self.messages = self.db.queue("celery_messages")
        return self.app.tasks


def outcome(result):
    return result.get(timeout=DEADLINE)
