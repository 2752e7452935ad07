"""With sync_writes, requests share syncs, and nothing reveals a write before its sync."""

import errno
import select
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

import velocity
from support.colonyos.sites import COLONY, TYPE, spec, status_of
from support.colonyos.waits import error_of, waiting_site
from support.faults import fault, stalled_disk
from support.waiting import DEADLINE, eventually
from velocity import Config, StorageError
from velocity.colonyos import WAITING, ColonyOSAdapter


@pytest.fixture
def site(tmp_path):
    config = Config(tmp_path, storage_mode="persistent", sync_writes=True, flush_interval=3600)
    adapter = ColonyOSAdapter(config, defer_heartbeats=True)
    try:
        with waiting_site(adapter, pending_max=40) as site:
            yield site
    finally:
        with suppress(StorageError):
            adapter.close()


def held(site, identity, type, /, **fields):
    """Send a request, and return its client once the server has taken it without answering."""
    before, client = site.pending(), site.send(identity, type, **fields)
    eventually(lambda: site.pending() > before or has_data(client))
    assert not has_data(client)
    return client


def submit(site):
    return held(site, site.user, "submitfuncspec", spec=spec())


def has_data(*clients):
    sockets = [each.raw.sock if hasattr(each, "raw") else each.connection.sock for each in clients]
    return select.select(sockets, [], [], 0)[0]


def only_process(site):
    return eventually(lambda: list(site.adapter.db["processes"]))[0]


def test_the_writes_of_many_requests_share_a_sync(site):
    with stalled_disk() as (syncs, release):
        clients = [submit(site) for _ in range(6)]
        eventually(lambda: site.adapter.count_processes() == 6)
        release()
        assert len({each.receive()["processid"] for each in clients}) == 6
        assert 1 <= len(syncs) <= 2


def test_nothing_reveals_a_write_before_its_sync(site):
    poll = site.poll(site.executor)
    topic = {"colonyname": COLONY, "executortype": TYPE, "state": WAITING}
    subscriber = site.subscribe(site.user, "subscribeprocesses", **topic)
    with stalled_disk():
        clients = [poll, subscriber, submit(site)]
        id = only_process(site)
        clients.append(held(site, site.user, "getprocess", processid=id))
        listing = held(site, site.user, "getprocesses", count=1, **topic)
        follower = site.socket().subscribe(site.user, "subscribeprocess", processid=id)
        eventually(lambda: len(site.context.workers._commit._held) >= 4)
        assert not has_data(listing, follower, *clients)
    assert {each.receive()["processid"] for each in [follower, *clients]} == {id}
    assert listing.receive()[0]["processid"] == id


def test_a_repeated_close_waits_for_the_sync_of_the_first(site):
    id = site.submit()
    site.assign()
    with stalled_disk():
        clients = [held(site, site.executor, "closesuccessful", processid=id)]
        eventually(site.adapter.count_successful_processes)
        clients.append(held(site, site.executor, "closesuccessful", processid=id))
    assert [each.receive() for each in clients] == [{}, {}]


@pytest.mark.parametrize("error", [errno.EIO, errno.ENOSPC])
def test_a_failed_sync_fails_all_that_waited_for_it_and_reads_continue(site, error):
    kept = site.submit()
    with fault("sync", error), stalled_disk() as (_, release):
        workflow = {"colonyname": COLONY, "functionspecs": [spec()]}
        clients = [submit(site), held(site, site.user, "submitworkflowspec", spec=workflow)]
        clients.append(held(site, site.executor, "assignprocess", colonyname=COLONY, timeout=-1))
        clients.append(held(site, site.user, "getprocess", processid=kept))
        release()
        assert {error_of(each.receive).status for each in clients} == {500}
    assert site.adapter.count_processes() == 1
    assert site.call(site.user, "getprocess", processid=kept)["state"] == WAITING
    assert status_of(site, site.user, "submitfuncspec", spec=spec()) == 500


def test_a_claim_is_undone_if_its_client_leaves_during_the_sync(site):
    site.submit()
    with stalled_disk():
        client = held(site, site.executor, "assignprocess", colonyname=COLONY, timeout=-1)
        eventually(site.adapter.count_running_processes)
        client.close()
        health(site)
    eventually(site.adapter.count_waiting_processes)


def test_other_threads_and_database_clients_still_wait_for_their_syncs(site):
    db = site.adapter.db
    db.create_collection("other")
    with (
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(server.addresses[0]) as remote,
        ThreadPoolExecutor() as pool,
    ):
        with stalled_disk():
            submit(site)
            writes = [pool.submit(each["other"].put, repr(each), {}) for each in (db, remote)]
            eventually(lambda: len(db["other"]) == 2)
            health(site)
            assert not any(each.done() for each in writes)
        for each in writes:
            each.result(DEADLINE)


def health(site):
    connection = site.connect().connection
    connection.request("GET", "/health")
    with connection.getresponse() as response:
        return response.status


def test_a_stalled_disk_sheds_load_but_answers_health(site):
    with stalled_disk():
        clients = [submit(site) for _ in range(20)]
        assert status_of(site, site.user, "submitfuncspec", spec=spec()) == 503
        assert health(site) == 200
    assert all(each.receive() for each in clients)
    assert site.adapter.count_processes() == 20
