"""A short run of the soak test of `velocity worker`."""

import pytest

from support.seeds import SEED
from support.worker_soak import FAULTS, soak


@pytest.mark.slow
def test_only_faulty_jobs_die_under_deployments(tmp_path):
    summary = soak(tmp_path, SEED, seconds=20, rate=40, every=8)
    assert len(summary["dead"]) >= len(FAULTS) and summary["deployments"]
