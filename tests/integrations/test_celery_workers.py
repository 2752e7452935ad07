"""Real workers and beat processes of Celery. They are killed, and so are their servers."""

import itertools
import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

pytest.importorskip("celery")

from celery import chord

from support.celery_site import Site, outcome
from support.cluster.deployment import ROOT, Deployment, environment_for, retried
from support.processes.children import worker_of
from support.processes.programs import Program
from support.queues import HOUR, counted
from support.schedulers import kill_group, open_gate, running
from support.waiting import DEADLINE, attempts, eventually
from velocity.py.integrations.databases import database

pytestmark = pytest.mark.slow


def growing_leases(tmp_path):
    """A stalled machine may lose any lease, so each further attempt has a longer one."""
    site = None
    for number, _ in enumerate(attempts(lambda: f"the last attempt had {site.events}")):
        (directory := tmp_path / str(number)).mkdir()
        yield (site := Site(directory, 0.5 * 2**number))


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_tasks_survive_a_kill_of_the_worker_that_owns_the_database(tmp_path, pool):
    once = dict.fromkeys(["first", "two leases later", "delayed", "callback"], 1)
    for site in growing_leases(tmp_path):
        with site:
            run_with_a_kill(site, pool)
        if site.events == {"ready": 2, "long": 2, **once}:
            break


def run_with_a_kill(site, pool):
    """The long task outlives its lease while another worker is idle. Only the kill repeats it."""

    def wait_for(condition):
        """After a lost lease, all workers may be held in the long task."""
        eventually(lambda: condition() or site.events["long"] > 1)

    owner = site.worker("owner", f"--pool={pool}")
    tasks = site.connect()
    assert worker_of(site.db.owner) == owner.pid
    joined = chord([tasks["note"].s("first"), tasks["long"].s()], tasks["callback"].s())()
    eventually(lambda: site.events["long"])
    site.worker("survivor")
    wait_for(tasks["note"].apply_async(["two leases later"], countdown=2 * site.lease).ready)
    wait_for(lambda: counted(site.messages, "celery") == {"held": 1})

    delayed = tasks["note"].apply_async(["delayed"], countdown=3 * site.lease)
    kill_group(owner)
    eventually(lambda: site.events["long"] > 1)
    open_gate(site.directory)
    assert (outcome(joined), outcome(delayed)) == (["first", "finished"], "delayed")
    eventually(lambda: not counted(site.messages, "celery"))


def test_a_callback_runs_once_if_the_task_that_has_sent_it_is_repeated(tmp_path):
    with Site(tmp_path, lease=1) as site:
        owner = site.worker("owner")
        tasks = site.connect()
        header = [tasks["note"].s("a"), tasks["unacknowledged"].s()]
        joined = chord(header, tasks["callback"].s().set(queue="callbacks"))()
        eventually(lambda: site.events["stored"])
        eventually(lambda: counted(site.messages, "callbacks") or site.events["stored"] > 1)
        kill_group(owner)
        open_gate(tmp_path)
        site.worker("successor", "--queues=celery,callbacks", lease=HOUR)
        assert outcome(joined) == ["a", "b"]
        eventually(lambda: not counted(site.messages, "celery"))
        eventually(lambda: not counted(site.messages, "callbacks"))
    assert site.events["stored"] > 1
    assert site.events["callback"] == 1


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_only_the_task_that_crashes_its_worker_is_dead(tmp_path, pool):
    with Site(tmp_path, HOUR) as site:
        tasks = site.connect(broker_transport_options={"lease": 3, "max_attempts": 2})
        tasks["crash"].delay(times=100)
        healthy = [tasks["note"].delay(number, seconds=0.3) for number in range(3)]
        site.supervise(lambda: set(counted(site.messages, "celery")) == {"dead"}, f"--pool={pool}")
        assert [each.result for each in healthy] == [0, 1, 2]
        assert site.events["crash"] == 2


def test_a_task_is_revoked_while_no_worker_runs(tmp_path):
    with Site(tmp_path, HOUR) as site:
        result = site.connect()["note"].delay("revoked")
        result.revoke()
        site.worker("worker")
        eventually(result.ready)
        assert (result.state, site.events["revoked"]) == ("REVOKED", 0)


def senders(site, entry):
    """The process that has sent each run of an entry, in order."""
    jobs = sorted(site.messages.jobs.find({"topic": entry}), key=lambda job: job.id)
    return [json.loads(job["body"][1])[0][0] for job in jobs]


def test_a_second_beat_continues_after_a_kill_of_the_first(tmp_path):
    for site in growing_leases(tmp_path):
        with site:
            if beats_take_turns(site):
                break


def beats_take_turns(site):
    first = site.start("beat")
    eventually((site.directory / "db").exists)
    site.connect()
    eventually(lambda: senders(site, "daily"))
    second = site.start("beat")
    before = len(senders(site, "often"))
    eventually(lambda: len(senders(site, "often")) > before + 5)
    kill_group(first)
    eventually(lambda: senders(site, "often").count(second.pid) > 5)
    second.terminate()
    assert second.wait(DEADLINE) == 0

    often = senders(site, "often")
    assert senders(site, "daily") == [first.pid]
    assert site.db["celery_beat"].get("tests/often")["total_run_count"] == len(often)
    turns = [(pid, len(list(runs))) for pid, runs in itertools.groupby(often)]
    return [pid for pid, _ in turns] == [first.pid, second.pid] and turns[0][1] > before + 5


def test_a_worker_a_beat_and_a_client_continue_after_an_outage_of_the_server(tmp_path):
    def serve():
        arguments = "serve", "-d", tmp_path / "db", "--listen", f"unix:{tmp_path}/socket"
        server = site.enter_context(running("velocity", *arguments))
        retried(lambda: database(site.url).list_collections())
        return server

    url = f"velocity://?socket={tmp_path}/socket&timeout=1"
    with ThreadPoolExecutor() as threads, Site(tmp_path, 60, url) as site:
        server = serve()
        site.worker("worker")
        site.start("beat")
        tasks = retried(site.connect)
        waiting = threads.submit(outcome, tasks["long"].delay())
        eventually(lambda: site.events["long"] and retried(lambda: senders(site, "often")))

        before = site.events
        kill_group(server)
        open_gate(tmp_path)
        sending = threads.submit(tasks["note"].delay, "sent")
        eventually(lambda: {"outage in worker", "outage in beat"} <= set(site.events - before))
        serve()

        assert waiting.result(DEADLINE) == "finished"
        assert outcome(sending.result(DEADLINE)) == "sent"
        runs = retried(lambda: len(senders(site, "often")))
        eventually(lambda: retried(lambda: len(senders(site, "often"))) > runs)
        eventually(lambda: not retried(lambda: counted(site.messages, "celery")))
        assert (site.events["long"], site.events["sent"]) == (1, 1)


def test_a_worker_and_a_beat_on_a_cluster_whose_leader_is_killed(tmp_path):
    with Deployment(tmp_path) as cluster:
        cluster.start()
        url = f"velocity://{','.join(cluster.addresses.values())}?timeout={DEADLINE}"
        with Site(tmp_path, 30, url) as site:
            tasks = retried(site.connect)
            retried((revoked := tasks["note"].delay("revoked")).revoke)
            site.worker("worker")
            joined = chord([tasks["note"].s("a"), tasks["long"].s()], tasks["callback"].s())()
            eventually(lambda: site.events["long"])
            cluster.kill(cluster.leader())
            open_gate(tmp_path)
            assert outcome(joined) == ["a", "finished"]
            assert revoked.state == "REVOKED"
            site.start("beat")
            eventually(lambda: retried(lambda: senders(site, "daily")))


def test_the_example(tmp_path):
    command = [sys.executable, ROOT / "examples" / "celery_app.py"]
    options = {"cwd": tmp_path, "env": environment_for(sys.executable), "start_new_session": True}
    with Program(command, stdout=subprocess.PIPE, text=True, **options) as example:
        try:
            assert example.stdout.readline() == "285\n"
        finally:
            kill_group(example)
