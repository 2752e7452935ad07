"""The application for Huey. The task "flow" is a chord, one of whose members is a pipeline."""

import logging

from huey import chord

from support.workers.tasks import LEASE, URL, main, perform
from velocity.huey import VelocityHuey

huey = VelocityHuey("site", url=URL, lease=LEASE, read_timeout=0.2)


@huey.task()
def run(name, padding, *earlier_results):
    return perform(name, padding)


def enqueue(name, padding):
    if name == "flow":
        first = run.s("flow-0", padding).then(run, "flow-1", padding)
        huey.enqueue(chord([first, run.s("flow-2", padding)], run.s("flow-3", padding)))
    else:
        task = run.s(name, padding)
        task.id = name
        huey.enqueue(task)


def work(signal):
    logging.basicConfig()
    huey.create_consumer(worker_type="process", graceful_signal=signal.removeprefix("SIG")).run()


if __name__ == "__main__":
    main(enqueue, work)
