"""Workers of a queue in MongoDB are killed at random. See support/queue_kills.py."""

from __future__ import annotations

from support.queue_kills import Workers


def test_no_job_is_lost_or_has_its_effects_twice(url, tmp_path):
    with Workers(url, tmp_path, 2) as workers:
        for _ in range(2):
            workers.wait_for_progress()
            workers.kill_some()
        workers.finish()
