"""The application for `velocity worker`."""

import functools
import os
import sys

import velocity
from support.workers.tasks import LEASE, URL, main, perform


def handle(job):
    return perform(*job.body)


@functools.cache
def queue():
    jobs = velocity.from_url(URL).queue("jobs")
    jobs.configure(lease=LEASE, keep=3600)
    return jobs


def work(_signal):
    arguments = ["worker", f"{__spec__.name}:handle", "--connect", URL, "--queue", "jobs"]
    os.execv(sys.executable, [sys.executable, "-m", "velocity", *arguments])


if __name__ == "__main__":
    main(lambda *body: queue().put(body), work)
