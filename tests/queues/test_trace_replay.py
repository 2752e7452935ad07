"""Each job of a trace takes effect exactly once on a server that is cold, restarted and killed."""

import gzip
import random

import pytest

import velocity
from support.trace_replay.driver import replay
from support.trace_replay.jobs import audit, complete, open_queue, read_trace, submit, write_effects


def generated_trace(directory, count):
    choose, lines = random.Random(1).randrange, ["; Version: 2.2", ""]
    for number in range(1, count + 1):
        columns = [number, 5 * number, -1, choose(1, 9000), *[-1] * 11, choose(8), -1, -1]
        lines.append(" ".join(f"{each:6}" for each in columns))
    path = directory / "trace.swf.gz"
    path.write_bytes(gzip.compress("\n".join(lines).encode()))
    return path


@pytest.mark.parametrize(
    ("transport", "jobs", "workers", "restarts"),
    [
        ("tcp", 400, 2, 2),
        pytest.param("tcp", 2000, 3, 6, marks=pytest.mark.slow),
        pytest.param("tls", 2000, 3, 6, marks=pytest.mark.slow),
    ],
)
def test_every_job_takes_effect_exactly_once(tmp_path, transport, jobs, workers, restarts):
    report = replay(generated_trace(tmp_path, jobs), tmp_path, transport, workers, restarts)
    assert report.jobs == jobs
    report.check()


@pytest.mark.parametrize(("fault", "sign"), [("duplicated", 1), ("lost", -1)])
def test_the_audit_detects_effects_outside_the_completing_transaction(tmp_path, fault, sign):
    bodies = read_trace(generated_trace(tmp_path, 5))
    with velocity.open() as db:
        queue = open_queue(db)
        submit(queue, 0, bodies)
        job = queue.claim(lease=3600)
        if fault == "lost":
            job.done()
        else:
            db.run_transaction(lambda tx: write_effects(tx, "worker", [job]))
            job.release()
        complete(db, "worker", queue.claim_many(5, lease=3600))
        excess = sign * job.body["seconds"]
        assert audit(db, bodies) == {fault: [job.body["line"]], "excess seconds": excess}
