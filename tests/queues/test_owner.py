"""What the owner of a queue does for other processes: waking, its clock, and work without the GIL."""

import ctypes
import gc
import os
import select
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import velocity
from support.access import GRANTS, issue_certificates
from support.clocks import await_renewal, engines_ahead
from support.cluster.deployment import environment_for
from support.pauses import paused
from support.processes.children import run_in_fork
from support.processes.programs import Program
from support.queues import BRIEF, HOUR, counted, outlives_lease
from support.serving import Raw, send_wait
from support.waiting import DEADLINE, accept, eventually, join, read_some, receive
from velocity.py.api.queue.store import NOTHING, READY, call_fields
from velocity.py.wire.frames import CALL, FramedSocket
from velocity.py.wire.values import decoded, encoded

LIBC = ctypes.PyDLL(None)  # its calls keep the GIL


@pytest.fixture
def owner(tmp_path):
    with velocity.open(tmp_path / "data", share=True) as db:
        yield db


@pytest.fixture
def address(owner):
    return f"unix:{owner.config.data_dir}/velocity.sock"


def begin_wait(raw, queue, topics, seconds=HOUR):
    """Return once the owner has received the wait. Waits begin and end in that order."""
    raw.greet()
    send_wait(raw, 3, queue, topics, seconds)
    raw.send(4, CALL, encoded({**call_fields("time", queue.jobs), "args": []}))
    return raw.channel.receive().request == 4


def outcome(raw):
    return decoded(raw.channel.receive().payload)["value"]


def test_each_job_wakes_the_longest_waiting_consumer_of_its_topic(owner, address):
    queue = owner.queue("jobs")
    with ExitStack() as stack:
        gone, other, first, second, last = (stack.enter_context(Raw(address)) for _ in range(5))
        for raw, topics in (
            (gone, ["a"]),
            (other, ["b"]),
            (first, []),
            (second, ["c", "a"]),
            (last, ["a"]),
        ):
            assert begin_wait(raw, queue, topics)
        gone.socket.shutdown(socket.SHUT_WR)
        assert gone.read_all() == b""
        with Raw(address) as barrier:  # its reply follows the changes above
            barrier.greet()
            send_wait(barrier, 3, queue, seconds=0)
            assert outcome(barrier) == NOTHING
        with owner.transaction() as tx:  # cancelled at once, so that no later check finds them
            for _ in range(2):
                tx.delete("jobs", tx.enqueue(queue, 1, topic="a"))
        assert (outcome(first), outcome(second)) == (READY, READY)
        for raw in (other, last):  # a second wait ends the first
            send_wait(raw, 5, queue, seconds=0)
            assert outcome(raw) == NOTHING


def test_a_job_is_offered_again_if_its_consumer_does_not_come(owner, address):
    queue = owner.queue("jobs")
    with Raw(address) as idle, Raw(address) as next_one, Raw(address) as timed:
        assert begin_wait(idle, queue, ["a"]) and begin_wait(next_one, queue, ["a"])
        if begin_wait(timed, queue, ["b"], BRIEF):
            assert outcome(timed) == NOTHING
        queue.put(1, topic="a", delay=BRIEF)
        assert (outcome(idle), outcome(next_one)) == (READY, READY)
        assert queue.jobs.find_one()["state"] == "ready"


def test_dropping_the_queue_and_stopping_the_server_end_waits(owner, tmp_path):
    queue, other = owner.queue("jobs"), owner.queue("other")
    server = velocity.serve(owner, f"unix:{tmp_path}/s")
    with Raw(server.addresses[0]) as first, Raw(server.addresses[0]) as second:
        assert begin_wait(first, queue, []) and begin_wait(second, other, [])
        owner.drop_collection("jobs")
        server.close()
        assert (outcome(first), outcome(second)) == (READY, NOTHING)


WORKER = """
import os, sys, velocity
from support.clocks import await_renewal
from velocity.py.client import connection
connection.SILENCE = 180  # a probe would wait for the GIL
db = velocity.from_url(sys.argv[1], timeout=180)
queue = db.queue("jobs", lease=3600)
queue.put_many([], key="k")
print("ready", flush=True)
sys.stdin.readline()
queue.put("a", delay=0.01)
job = queue.claim(wait=None)
await_renewal(job)
assert job.extend() and job.done()
*_, last = queue.put_many(range(3), key="k")
assert queue.claim().retry(error=KeyError()) and queue.done_many(queue.claim_many(2)) == [True]
assert queue.put(3, id=last, replace=True) and queue.cancel(last)
job = queue.claim()
db.close()
os.write(int(sys.argv[2]), b"!")
"""


def test_an_owner_that_holds_the_gil_serves_waits_claims_and_renewals(owner):
    owner.queue("jobs")
    readable, writable = os.pipe()
    command = [sys.executable, "-c", WORKER, f"velocity://{owner.config.data_dir}", str(writable)]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "pass_fds": [writable]}
    with Program(command, env=environment_for(sys.executable), **pipes) as worker:
        assert worker.stdout.readline() == b"ready\n"
        poll = (ctypes.c_int * 2)(readable, select.POLLIN)  # a struct pollfd
        LIBC.write(worker.stdin.fileno(), b"\n", 1)
        assert LIBC.poll(poll, 1, 1000 * DEADLINE) == 1 and read_some(readable) == b"!"
        worker.communicate()
    os.close(readable)
    os.close(writable)


@pytest.mark.parametrize("connected", [False, True], ids=["embedded", "client"])
def test_a_task_that_holds_the_gil_keeps_its_lease(owner, address, connected):
    def renew_with_the_gil(job):
        interval = sys.getswitchinterval()
        sys.setswitchinterval(2 * DEADLINE)
        try:
            await_renewal(job, lambda seconds: LIBC.usleep(round(seconds * 1e6)))
        finally:
            sys.setswitchinterval(interval)

    with velocity.connect(address, timeout=DEADLINE) as client:
        queue = (client if connected else owner).queue("jobs")
        assert outlives_lease(queue, renew_with_the_gil).done()


def test_a_renewal_after_a_third_of_the_lease_keeps_the_job_beyond_its_end(owner):
    queue = owner.queue("jobs", lease=3 * HOUR)
    kept, abandoned = queue.put_many(["a", "b"])
    job, _ = queue.claim(), queue.claim(renew=False)
    due = queue.get(kept).due
    with engines_ahead(HOUR):
        job._renewer.advance_clock(HOUR)
        eventually(lambda: queue.get(kept).due > due)
    with engines_ahead(3 * HOUR + 1):
        assert [each.id for each in queue.claim_many(2)] == [abandoned] and job.done()


def test_a_lock_counts_as_lost_while_no_renewal_succeeds(tmp_path):
    with velocity.open(tmp_path / "data", sync_writes=True) as db, db.lock("a", lease=HOUR) as lock:
        with paused("commit") as renewing:
            lock._job._renewer.advance_clock(HOUR / 2)
            assert renewing.wait(DEADLINE) and not lock.lost
            lock._job._renewer.advance_clock(HOUR / 2)
            assert lock.lost
        eventually(lambda: not lock.lost)


def test_renewals_continue_after_the_server_has_restarted(owner, tmp_path):
    servers = [velocity.serve(owner, f"unix:{tmp_path}/s")]

    def restart_and_wait(job):
        servers.pop().close()
        servers.append(velocity.serve(owner, f"unix:{tmp_path}/s"))
        await_renewal(job)

    with velocity.connect(f"unix:{tmp_path}/s", timeout=DEADLINE) as client:
        queue = client.queue("jobs")
        assert outlives_lease(queue, restart_and_wait).done()


def test_a_fork_renews_its_own_jobs_and_not_those_of_its_parent(owner):
    queue = owner.queue("jobs", lease=HOUR)
    queue.put("parent's")
    inherited = queue.claim()

    def in_child():
        assert outlives_lease(queue).done()
        assert inherited.extend(BRIEF) and queue.claim(wait=DEADLINE).done()

    assert run_in_fork(in_child) == "" and not inherited.done() and counted(queue) == {}


def test_a_fork_that_leaves_a_with_block_frees_neither_lock_nor_job(owner):
    queue = owner.queue("jobs", lease=HOUR)
    queue.put("a")
    with ExitStack() as blocks:
        lock = blocks.enter_context(owner.lock("a", lease=HOUR))
        blocks.enter_context(queue.claim())
        assert run_in_fork(blocks.close) == "" and lock.locked() and counted(queue) == {"held": 1}
    assert not lock.locked() and counted(queue) == {}


def test_leases_and_delays_use_the_owners_clock(owner, address, monkeypatch):
    wrong = time.time_ns() + 24 * HOUR * 10**9
    monkeypatch.setattr(time, "time_ns", lambda: wrong)  # the owner's clock is the core's
    with velocity.connect(address) as client:
        queue = client.queue("jobs", lease=HOUR)
        queue.put("later", delay=HOUR)
        with client.transaction() as tx:
            id = tx.enqueue(queue, "now")
        job = queue.claim()
        assert (
            job.id == id and queue.claim() is None and counted(queue) == {"delayed": 1, "held": 1}
        )
        assert queue.get(id).due.timestamp() < time.time() + HOUR + 1
        with client.transaction() as tx:
            tx.done(job)


class LossyProxy:
    """Closes the connection instead of passing on the reply to the next call of `method`."""

    def __init__(self, address):
        self.target, self.method, self._threads = address.removeprefix("unix:"), None, []
        self.listener = socket.create_server(("127.0.0.1", 0))

    def serve(self, connections):
        for _ in range(connections):
            self._threads.append(threading.Thread(target=self._relay, args=[accept(self.listener)]))
            self._threads[-1].start()
        for thread in self._threads:
            join(thread)

    def _relay(self, client):
        with client, socket.socket(socket.AF_UNIX) as server:
            server.connect(self.target)
            replies = FramedSocket(server)
            while request := receive(client):
                server.sendall(request)
                reply = replies.receive()
                if self.method and self.method in request:
                    self.method = None
                    return
                FramedSocket(client.dup()).send(*reply)


def test_a_claim_or_completion_whose_reply_is_lost_is_resent(owner, address):
    proxy = LossyProxy(address)
    owner.queue("jobs").put_many(["abcd", "e", "f"])
    with proxy.listener, ThreadPoolExecutor() as pool:
        serving = pool.submit(proxy.serve, 4)
        with velocity.connect(
            "{}:{}".format(*proxy.listener.getsockname()), timeout=DEADLINE
        ) as db:
            queue, proxy.method = db.queue("jobs", lease=HOUR), b"_queue_take"
            jobs = queue.claim_many(2)
            assert [(job.body, job.attempts) for job in jobs] == [("abcd", 1), ("e", 1)]
            assert proxy.method is None and counted(queue) == {"held": 2, "ready": 1}
            proxy.method = b"_queue_apply"
            assert jobs[0].done() and proxy.method is None
        serving.result(DEADLINE)


@pytest.mark.parametrize("transport", ["core", "tls"])
def test_roles_apply_to_queues(tmp_path, transport):
    tls = issue_certificates(tmp_path, "a")["a"] if transport == "tls" else None
    with (
        velocity.open(access=GRANTS) as db,
        velocity.serve(db, "127.0.0.1:0", tls=tls) as server,
        velocity.connect(
            *server.addresses, tls=tls, token="read-write jobs", timeout=DEADLINE
        ) as worker,
        velocity.connect(*server.addresses, tls=tls, token="read-only", timeout=DEADLINE) as reader,
    ):
        queue = worker.queue("jobs")
        queue.put("a", delay=BRIEF)
        assert queue.claim(wait=DEADLINE).done() and outlives_lease(queue).release()
        readable = reader.queue("jobs")
        assert counted(readable) == {"ready": 1}
        for call in (readable.claim, lambda: readable.put(1), lambda: worker.queue("other")):
            with pytest.raises(velocity.PermissionDeniedError):
                call()


def test_a_read_only_handle_can_only_inspect(owner):
    owner.queue("jobs").put("a")
    with velocity.open(owner.config.data_dir, read_only=True) as db:
        queue = db.queue("jobs")
        assert counted(queue) == {"ready": 1} and queue.oldest_age() > 0
        for call in (queue.claim, lambda: queue.put(1), queue.purge):
            with pytest.raises(velocity.ReadOnlyError):
                call()


def test_a_cache_has_no_queues():
    with velocity.open(evict=True, max_memory="8MB") as db:
        with pytest.raises(velocity.ConfigError, match="evict"):
            db.queue("jobs")
        assert db.list_collections() == []


def test_a_released_database_ends_its_threads_and_unlocks_its_directory(tmp_path, request):
    gc.disable()  # which would hide a reference cycle
    request.addfinalizer(gc.enable)
    before = set(threading.enumerate())
    queue = velocity.open(tmp_path / "data").queue("jobs")
    queue.put("a")
    job = queue.claim()
    [thread] = [each for each in set(threading.enumerate()) - before if "leases" in each.name]
    with pytest.raises(velocity.QueryError, match="another database handle"):
        velocity.open().transaction().done(job)
    del queue, job
    join(thread)
    eventually(lambda: is_unlocked(tmp_path / "data"))


def is_unlocked(directory):
    with velocity.open(directory, read_only=True) as db:
        return db.owner is None
