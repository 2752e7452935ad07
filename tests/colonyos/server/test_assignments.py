"""Long polls of executors."""

import random
import socket
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from unittest.mock import patch

import pytest

from bench.colonyos.client import ErrorReply
from support.colonyos.sites import COLONY, connect, spec
from support.colonyos.waits import LONG, error_of, held_once, lost_history, waiting_site
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity import Config, UnavailableError
from velocity.colonyos import RUNNING, WAITING, ColonyOSAdapter, Executor
from velocity.py.colonyos.server.waiting import feed, returns


@pytest.fixture
def site(adapter):
    with waiting_site(adapter) as site:
        yield site


def state_of(site, id):
    return site.adapter.get_process_by_id(id).state


def test_a_queued_process_is_assigned_without_a_watch(site):
    id = site.submit()
    assert site.assign(timeout=LONG)["processid"] == id
    assert [each._reader for each in site.context.feeds] == [None, None]


@pytest.mark.parametrize(("timeout", "status"), [(0, 400), (-(2**63), 404), (2**63, 400), (1, 404)])
def test_timeouts_on_an_empty_queue(site, timeout, status):
    assert error_of(site.assign, timeout=timeout).status == status


def test_the_longest_timeout_waits_and_counts_as_alive(site):
    client = site.poll(site.executor, timeout=2**63 - 1)
    assert site.on_loop(site.context.long_polls.callers) == {(COLONY, site.executor.id)}
    assert site.submit() == client.receive()["processid"]


@pytest.mark.parametrize("count", ["nodes", "processes", "processespernode"])
def test_the_number_of_ranks_is_unlimited(site, count):
    stored = site.submit(conditions={count: 128})
    assert site.assign()["processid"] == stored
    client = site.poll(site.executor)
    assert site.submit(conditions={count: 2**40}) == client.receive()["processid"]


def test_a_small_executor_gets_the_processes_behind_many_large_ones(tmp_path):
    config = Config(tmp_path, storage_mode="persistent", sync_writes=True)
    with ColonyOSAdapter(config) as adapter, waiting_site(adapter) as site:
        large = [spec(nodename=str(n), conditions={"mem": f"{n}Gi"}) for n in range(2, 200)]
        workflow = {"colonyname": COLONY, "functionspecs": large}
        site.call(site.user, "submitworkflowspec", spec=workflow)
        clients = [site.poll(site.executor, availablemem="1Gi") for _ in range(8)]
        assert adapter._data.backlogs
        assert {site.submit() for _ in clients} == {each.receive()["processid"] for each in clients}
        ids = {site.submit() for _ in range(20)}
        clients = [site.send_poll(site.executor, -1, availablemem="1Gi") for _ in ids]
        assert ids == {each.receive()["processid"] for each in clients}


def test_a_submission_does_not_wait_for_the_thread_of_the_watch(adapter, monkeypatch):
    monkeypatch.setattr("velocity.py.colonyos.server.context.PROCESSES_DELAY", LONG)
    with waiting_site(adapter) as site:
        for _ in range(3):
            client = site.poll(site.executor)
            assert site.submit() == client.receive()["processid"]


def test_a_pause_holds_processes_until_the_colony_is_resumed(site):
    site.adapter.pause_assignments(COLONY)
    ids = {site.submit(), site.submit()}
    assert [error_of(site.assign, timeout=each).status for each in (-1, 1)] == [503, 408]
    clients = [site.poll(site.executor) for _ in range(2)]
    site.adapter.resume_assignments(COLONY)
    assert {each.receive()["processid"] for each in clients} == ids


@pytest.mark.parametrize(
    "conditions",
    [{"executornames": ["x", "big"]}, {"locationname": "NORTH"}, {"cpu": "2000m"}, {"mem": "2Gi"}],
)
def test_only_an_executor_that_can_run_a_process_looks_for_it(site, conditions):
    big = site.add_executor("big", locationname="North")
    for _ in range(3):
        site.poll(site.executor, availablecpu="1000m", availablemem="1Gi")
    client = site.poll(big, availablecpu="2000m", availablemem="2Gi")
    site.poll(site.executor, availablecpu="1000m", availablemem="1Gi")
    with patch.object(
        site.adapter, "_assign_document", wraps=site.adapter._assign_document
    ) as looks:
        assert site.submit(conditions=conditions) == client.receive()["processid"]
        site.settle(4)
    assert looks.call_count == 1


def test_a_released_child_wakes_an_executor(site):
    specs = [spec(nodename="a"), spec(nodename="b", conditions={"dependencies": ["a"]})]
    site.call(site.user, "submitworkflowspec", spec={"colonyname": COLONY, "functionspecs": specs})
    parent = site.assign()["processid"]
    client = site.poll(site.executor)
    site.call(site.executor, "closesuccessful", processid=parent, out=[7])
    assert client.receive()["in"] == [7]


@pytest.mark.parametrize("method", ["reject_executor_by_name", "remove_executor_by_name"])
def test_an_executor_that_lost_its_rights_passes_the_process_on(site, method):
    first, second = site.poll(site.executor), site.poll(site.add_executor("second"))
    getattr(site.adapter, method)(COLONY, "executor")
    assert site.submit() == second.receive()["processid"]
    assert error_of(first.receive).status == 403


def test_an_executor_that_changed_its_type_passes_the_process_on(site):
    first, second = site.poll(site.executor), site.poll(site.add_executor("second"))
    changed = Executor(
        executorid=site.executor.id, executorname="executor", colonyname=COLONY, executortype="new"
    )
    site.adapter.add_executor(changed, replace=True)
    site.adapter.approve_executor_by_name(COLONY, "executor")
    assert site.submit() == second.receive()["processid"]
    assert site.submit(executortype="new") == first.receive()["processid"]


def test_an_executor_that_takes_another_process_passes_its_own_on(site):
    first, second = site.poll(site.executor), site.poll(site.add_executor("second"))
    with held_once(site.adapter, "_assign_document", after=False) as reached:
        general = site.submit()
        wait_until_set(reached)
        urgent = site.submit(priority=1, conditions={"executornames": ["executor"]})
    assert [each.receive()["processid"] for each in (first, second)] == [urgent, general]


def test_a_process_that_arrives_after_the_first_look_is_found(site):
    site.poll(site.add_executor("other", executortype="other"))
    with held_once(site.adapter, "_assign_document", after=True) as reached:
        client = site.send_poll(site.executor)
        wait_until_set(reached)
        mark, id = site.context.assigner._pools.mark, site.submit()
        eventually(lambda: site.context.assigner._pools.mark is not mark)
    assert client.receive()["processid"] == id


def test_a_process_that_arrives_during_a_later_look_is_found(site):
    client = site.poll(site.executor)
    (pool,) = site.context.assigner._pools.values()
    with held_once(site.adapter, "_assign_document", after=True) as reached:
        site.on_loop(lambda: pool.wake(*pool.waiters))
        wait_until_set(reached)
        id = site.submit()
        eventually(lambda: not pool._looking)
    assert client.receive()["processid"] == id


def test_a_closed_connection_leaves_the_queue_of_executors(site):
    gone, second = site.poll(site.executor), site.poll(site.add_executor("second"))
    gone.close()
    site.settle(1)
    assert site.submit() == second.receive()["processid"]


@pytest.mark.parametrize("waits_first", [False, True])
@pytest.mark.parametrize("in_workflow", [False, True])
def test_a_claim_for_a_client_that_has_gone_is_undone(site, waits_first, in_workflow):
    client = site.poll(site.executor) if waits_first else None
    limited = spec(maxexectime=LONG, maxwaittime=LONG, env={"k": "v"})
    with held_once(site.adapter, "_assign_document", after=True) as reached:
        if in_workflow:
            workflow = {"colonyname": COLONY, "functionspecs": [limited]}
            graph = site.call(site.user, "submitworkflowspec", spec=workflow)
            (id,) = graph["rootprocessids"]
        else:
            id = site.call(site.user, "submitfuncspec", spec=limited)["processid"]
        client = client or site.send_poll(site.executor)
        wait_until_set(reached)
        claimed = site.adapter.get_process_by_id(id)
        assert claimed.state == RUNNING
        client.connection.sock.shutdown(socket.SHUT_WR)
        with pytest.raises(ConnectionError):
            client.receive()
    eventually(lambda: state_of(site, id) == WAITING)
    process = site.adapter.get_process_by_id(id)
    assert (process.retries, process.assignedexecutorid) == (0, "")
    assert (process.starttime.year, process.execdeadline.year) == (1, 1)
    assert process.waitdeadline == claimed.waitdeadline
    if in_workflow:
        assert site.adapter.get_process_graph_by_id(graph["processgraphid"]).state == WAITING
    assert site.assign()["processid"] == id


def test_undoing_a_claim_is_retried_and_wakes_the_next_executor(site, monkeypatch):
    failures, undo = [UnavailableError("no leader")], returns.undo_assignment

    def fail_once(*arguments):
        if failures:
            raise failures.pop()
        undo(*arguments)

    monkeypatch.setattr(returns, "undo_assignment", fail_once)
    monkeypatch.setattr(returns, "RETRY_DELAY", 0.01)
    first, second = site.poll(site.executor), site.poll(site.add_executor("second"))
    with held_once(site.adapter, "_assign_document", after=True) as reached:
        id = site.submit()
        wait_until_set(reached)
        first.close()
        eventually(lambda: len(site.context.long_polls) == 1)
    assert second.receive()["processid"] == id


def test_a_late_undo_does_not_take_a_process_from_its_next_run(site):
    id = site.submit()
    earlier = site.adapter.assign_process(COLONY, site.executor.id)
    returns.undo_assignment(site.adapter, earlier)
    site.assign()
    returns.undo_assignment(site.adapter, earlier)
    assert state_of(site, id) == RUNNING


def test_a_claim_that_outlasts_the_shutdown_is_undone(adapter):
    release = threading.Event()
    with ThreadPoolExecutor() as threads, waiting_site(adapter, shutdown_timeout=0.01) as site:
        id = site.submit()

        def hold():
            with held_once(adapter, "_assign_document", after=True) as reached:
                site.send_poll(site.executor)
                wait_until_set(reached)
                release.set()
                eventually(lambda: site.context.feeds[1]._is_closed)

        holding = threads.submit(hold)
        wait_until_set(release)
    holding.result(DEADLINE)
    assert state_of(site, id) == WAITING


@pytest.mark.parametrize("count", [1, 4])
def test_processes_that_the_watch_missed_are_assigned(site, count):
    client = site.poll(site.executor)
    with lost_history(site):
        for _ in range(count - 1):
            site.submit(conditions={"executornames": ["absent"]})
        id = site.submit()
    assert client.receive()["processid"] == id


def test_the_watches_close_when_nobody_waits_and_open_again(site, monkeypatch):
    monkeypatch.setattr(feed, "IDLE_CHECK_PERIOD", 0.01)
    for _ in range(2):
        client = site.poll(site.executor)
        assert site.submit() == client.receive()["processid"]
        eventually(lambda: all(each._reader is None for each in site.context.feeds))


def test_waiting_executors_are_limited_per_caller_colony_and_server(adapter):
    with waiting_site(adapter, long_polls_max=4) as site:
        site.add_colony("other")
        own = [site.add_executor(f"e{number}") for number in range(4)]
        others = [site.add_executor(f"e{number}", "other") for number in range(2)]
        clients = [site.poll(each) for each in own[:1]]
        assert "1 per caller" in error_of(site.send_poll(own[0]).receive).message
        clients += [site.poll(each) for each in own[1:3]]
        assert "3 per colony" in error_of(site.send_poll(own[3]).receive).message
        site.poll(others[0], colonyname="other")
        error = error_of(site.send_poll(others[1], colonyname="other").receive)
        assert (error.status, "4 per server" in error.message) == (429, True)
        clients[0].close()
        site.settle(3)
        site.poll(own[3])


def test_a_shutdown_ends_long_polls_like_a_timeout_and_refuses_new_ones(site):
    client = site.poll(site.executor)
    site.on_loop(site.context.stop_waiting)
    assert error_of(client.receive).status == 404
    id = site.submit()
    assert error_of(site.assign).status == 503
    assert state_of(site, id) == WAITING


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_each_process_is_delivered_once_while_executors_disconnect(site, seed):
    """A client that leaves closes only its half, so it still sees any reply that was sent."""
    count, received, chance = 150 if seed == 1 else 600, [], random.Random(seed)
    executors = [site.add_executor(f"e{n}", locationname=f"l{n % 2}") for n in range(6)]
    kinds = [{}, {"locationname": "l1"}, {"mem": "5Gi"}, {"executornames": ["e0", "e3"]}]

    def work(number):
        leaving = random.Random(seed * 100 + number)
        fields = {"colonyname": COLONY, "timeout": LONG, "availablemem": f"{number + 1}Gi"}
        request = executors[number].envelope("assignprocess", **fields)
        while not site.context.long_polls.is_stopped:
            with closing(connect(site.port)) as client, suppress(ConnectionError, ErrorReply):
                client.send(request)
                if leaving.random() < 0.6:
                    threading.Event().wait(leaving.random() * 0.003)
                    client.connection.sock.shutdown(socket.SHUT_WR)
                received.append(client.receive()["processid"])

    with ThreadPoolExecutor(len(executors)) as threads:
        workers = [threads.submit(work, number) for number in range(len(executors))]
        try:
            ids = [site.submit(conditions=chance.choice(kinds)) for _ in range(count)]
            eventually(lambda: len(received) >= count)
        finally:
            site.on_loop(site.context.stop_waiting)
    for each in workers:
        each.result(DEADLINE)
    assert Counter(received) == Counter(ids)
    processes = map(site.adapter.get_process_by_id, ids)
    assert {(each.state, each.retries) for each in processes} == {(RUNNING, 0)}
