"""A node with a wrong clock neither releases locks nor shifts the cluster's time."""

import sys
from datetime import UTC, datetime, timedelta

import pytest

import velocity
from support.cluster.deployment import retried
from support.waiting import after_expiry, eventually

pytestmark = pytest.mark.slow

DAY = 86400
TOLERANCE = timedelta(seconds=1)  # by which clocks that agree may differ


def check_locks(site, name):
    """On this node, the long lock is still held, and a short one expires at the right time."""
    with site.connect(name) as db:
        locks = db["locks"]
        with pytest.raises(velocity.DuplicateKeyError):
            retried(lambda: locks.insert("long", {"holder": "B"}))
        began = datetime.now(UTC)
        retried(lambda: locks.put("short", {}, ttl=1))
        latest = datetime.now(UTC) + timedelta(seconds=1) + TOLERANCE
        eventually(lambda: locks.get("short") is None, every=0.05)
        assert datetime.now(UTC) >= began + timedelta(seconds=1)
        assert after_expiry(latest, lambda: locks["long"])["holder"] == "A"

        retried(lambda: locks.put("new", {}, ttl=3600))
        taken = locks["new"].expires - timedelta(seconds=3600)
        assert began <= taken <= datetime.now(UTC) + TOLERANCE


@pytest.mark.parametrize("error", [DAY, -DAY], ids=["ahead", "behind"])
@pytest.mark.parametrize("role", ["follower", "leader"])
def test_one_wrong_clock_changes_no_expiry(site, role, error):
    site.start(program=(sys.executable, "-m", "support.cluster.wrong_clock"))
    with site.connect() as db:
        locks = db.create_collection("locks", consistency="strong")
        locks.put("long", {"holder": "A"}, ttl=3600)
    site.wait_until_replicas_agree()
    wrong = site.leader() if role == "leader" else site.followers()[0]
    for seconds in error, 0:
        site.tell(wrong, seconds)
        with site.connect(wrong) as db:  # a local collection shows the node's own clock
            local = db.create_collection(f"local{seconds}", consistency="local")
            local.put("a", {})
            ahead = local["a"].modified - datetime.now(UTC)
            assert round(ahead.total_seconds() / DAY) == seconds / DAY
        for name in wrong, min(site.processes.keys() - {wrong}):
            check_locks(site, name)
    site.wait_until_replicas_agree()
