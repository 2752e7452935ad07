"""One wrong wall clock does not change the cluster's time."""

import pytest

from velocity.py.cluster.node.clock import ClusterClock

VOTERS = "n1", "n2", "n3"
DAY = 86400
EPOCH = 1_700_000_000


class Clocks:
    """The clock of n1, and the errors of the running nodes' wall clocks in seconds."""

    def __init__(self, **errors):
        self.errors, self.steady = errors, 5.0
        last_stamp = self.wall(0) - 60 * 10**9
        self.clock = ClusterClock(
            "n1", lambda: last_stamp, lambda: self.wall(self.errors["n1"]), lambda: self.steady
        )

    def wall(self, error):
        return int((EPOCH + self.steady + error) * 1e9)

    def error(self):
        return round((self.clock.now() - self.wall(0)) / 1e9)

    def run(self, seconds, voters=VOTERS):
        """Return the errors that the cluster's time has had."""
        found = set()
        for _ in range(2 * seconds):
            self.steady += 0.5
            for name in self.errors.keys() - {"n1"}:
                self.clock.record(name, self.wall(self.errors[name]))
            self.clock.update(voters)
            found.add(self.error())
        return found


@pytest.mark.parametrize("error", [DAY, -DAY])
@pytest.mark.parametrize("wrong", ["n1", "n2"])
@pytest.mark.parametrize("running", [VOTERS, VOTERS[:2]])
class TestOneWrongClock:
    def test_from_the_start(self, running, wrong, error):
        assert Clocks(**{**dict.fromkeys(running, 0), wrong: error}).run(20) == {0}

    def test_suddenly(self, running, wrong, error):
        clocks = Clocks(**dict.fromkeys(running, 0))
        clocks.run(1)
        clocks.errors[wrong] = error
        assert clocks.error() == 0 and clocks.run(20) == {0}


def test_a_peer_passes_on_the_time_that_a_majority_had():
    clocks = Clocks(n1=-30, n2=0)
    clocks.clock.record("n2", clocks.wall(0), clocks.wall(0))
    assert clocks.run(20) == {0}


def test_an_outdated_sample_forms_no_majority():
    clocks = Clocks(n1=0, n2=DAY, n3=0)
    clocks.run(1)
    clocks.errors.update(n1=DAY, n2=0)
    clocks.clock.update(VOTERS)
    assert clocks.error() == 0 and clocks.run(5) == {0}


def test_the_time_follows_a_majority_and_a_single_voter():
    clocks = Clocks(n1=0, n2=0, n3=0)
    clocks.run(1)
    clocks.errors.update(n2=DAY, n3=DAY)
    clocks.run(3)
    assert clocks.error() == DAY
    assert clocks.run(1, voters=["n1"]) == {0}
