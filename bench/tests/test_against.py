"""Every operation that `--against` compares can be run."""

from contextlib import ExitStack
from itertools import count

import velocity
from bench import against_worker


def test_every_row_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(against_worker, "COUNT", 2_000)
    with ExitStack() as opened:
        rows = dict(against_worker.rows(velocity, tmp_path, opened))
        assert len(rows) > 40
        for operation in rows.values():
            assert against_worker.run(operation, 1e-6, count()) > 0
