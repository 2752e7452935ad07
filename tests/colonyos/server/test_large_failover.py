"""A server is killed amid the Raft entries of a submission, or the batches of an operation."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from support.colonyos.clustered_site import ClusteredSite, start_site
from support.colonyos.failover_load import FailoverClient, Outcome, workflow
from support.colonyos.sites import COLONY, spec
from support.waiting import DEADLINE, eventually
from velocity.colonyos import CANCELLED, SUCCESS, WAITING
from velocity.py.colonyos.storage.batches import BATCH

WIDTH = 8 * BATCH

pytestmark = [pytest.mark.slow, pytest.mark.timeout(5 * DEADLINE)]


@pytest.fixture
def site(tmp_path):
    with ClusteredSite(tmp_path) as site:
        start_site(site)
        yield site


def fan_out(width, **fields):
    fields["conditions"] = {"dependencies": ["root"]}
    return workflow(spec(nodename="root"), *(spec(nodename=str(n), **fields) for n in range(width)))


def interrupt(site, server, victim, has_begun, *request, **fields) -> Outcome:
    """Send a request to `server`, and kill `victim` once it has begun."""
    client = FailoverClient([site.ports[server]], 0, DEADLINE)
    with closing(client), ThreadPoolExecutor(1) as pool:
        sent = pool.submit(client.attempt, *request, **fields)
        eventually(lambda: sent.done() or has_begun())
        site.kill(victim)
        return sent.result(DEADLINE)[0]


@pytest.mark.parametrize("at_leader", [True, False], ids=["at the leader", "at a follower"])
def test_a_submission_is_atomic_when_the_leader_is_killed(site, at_leader):
    def has_parts():
        return db.stats().live_bytes > before + (2 << 20)

    leader, follower = site.leader(), site.followers()[0]
    server, large = leader if at_leader else follower, fan_out(99, args=["x" * 150_000])
    with site.connect(follower) as db:
        before = db.stats().live_bytes
        outcome = interrupt(
            site, server, leader, has_parts, site.user, "submitworkflowspec", spec=large
        )
    assert at_leader or outcome is Outcome.ACKNOWLEDGED
    site.start(leader)
    for name in site.processes:
        counts = site.ensure_at(name, site.user, "getcolonystats", colonyname=COLONY)
        assert counts["waitingworkflows"] in outcome.value
        assert counts["waitingprocesses"] == 100 * counts["waitingworkflows"]
    site.wait_until_replicas_agree()


def test_other_servers_finish_a_release_and_a_cancellation(site):
    def count(state):
        return db["processes"].count({"state": state, "waitforparents": False})

    executor, victim = site.add_executor("e"), site.leader()
    graph = site.call(site.user, "submitworkflowspec", spec=fan_out(WIDTH))["processgraphid"]
    root = site.call(executor, "assignprocess", colonyname=COLONY, timeout=10)["processid"]
    with site.connect(site.followers()[0]) as db:
        close = executor, "closesuccessful"
        interrupt(site, victim, victim, lambda: count(SUCCESS), *close, processid=root)
        eventually(lambda: count(WAITING) == WIDTH, every=0.2)
        site.start(victim)
        cancel = site.user, "cancelprocessgraph"
        interrupt(site, victim, victim, lambda: count(CANCELLED), *cancel, processgraphid=graph)
        behind = site.ensure(site.user, "submitfuncspec", spec=spec())
        assigned = site.ensure(executor, "assignprocess", colonyname=COLONY, timeout=10)
        assert assigned["processid"] == behind["processid"]
        eventually(lambda: count(CANCELLED) == WIDTH, every=0.2)
        assert db["processgraphs"][graph]["state"] == CANCELLED
