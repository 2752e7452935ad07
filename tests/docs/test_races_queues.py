"""The examples of queues, locks and ColonyOS, run by concurrent workers."""

from types import SimpleNamespace
from uuid import uuid4

import pytest

import velocity
from support.queues import counted
from support.races import TOTAL, WORKERS
from support.waiting import join, run_async

ADDRESSES = [f"user{n:03}" for n in range(TOTAL)]


@pytest.mark.races("docs/guides/job-queue.md#claims-and-leases")
def test_worker_loops_send_each_email_once(example):
    loop = example.prepare("while job")
    example["emails"].purge()
    example["emails"].put_many({"to": each} for each in ADDRESSES)
    assert sorted(line.split()[-1] for line in example.race(loop, rounds=1)) == ADDRESSES
    assert not counted(example["emails"])


@pytest.mark.races("velocity/py/api/queue/queue.py#Queue")
def test_with_blocks_send_each_email_once(example):
    example.run()
    example["emails"].put_many({"to": each} for each in ADDRESSES)
    assert sorted(example.race(example.step("if job"))) == ADDRESSES
    assert not counted(example["emails"])


@pytest.mark.races("docs/guides/job-queue.md#adding-jobs")
def test_one_put_of_an_id_succeeds(example):
    assert example.race(example.prepare("print(")).count("digest-monday") == 1


@pytest.mark.races("docs/guides/job-queue.md#retries-and-dead-letters")
def test_each_job_gets_all_its_attempts(example):
    example.race(example.prepare("id =", "for "), rounds=1)
    jobs = example["webhooks"].jobs.find({"topic": "default"})
    assert [(job["state"], job["attempts"]) for job in jobs] == [("dead", 3)] * WORKERS


@pytest.mark.races("docs/guides/job-queue.md#results")
def test_each_job_has_its_own_result(example):
    example.run()
    ids = example["squares"].put_many(range(TOTAL))
    example.race(example.step("job =", "job.done"))
    assert [example["squares"].get(id).result for id in ids] == [n**2 for n in range(TOTAL)]


@pytest.mark.races("docs/guides/job-queue.md#exactly-once-effects")
def test_each_payment_is_made_once(example):
    loop, payments = example.prepare("while job"), example["payments"]
    stale = payments.claim()
    assert payments.job(stale.receipt).release()
    with pytest.raises(velocity.ConflictError):
        example["pay"](stale)
    payments.put_many([stale.body] * (TOTAL - 1))
    example.race(loop, rounds=1)
    assert example["accounts"]["ada"]["balance"] == 100 - 30 * TOTAL
    assert example["emails"].counts()["ready"] == TOTAL and not counted(payments)


@pytest.mark.races("docs/guides/queue-control.md#order-per-key")
def test_the_jobs_of_a_key_never_overlap(example):
    loop, tasks = example.prepare("while jobs"), example["tasks"]
    tasks.purge()
    tasks.configure(keep=None)
    ids = tasks.put_many(ADDRESSES, key="ada")
    assert sorted(example.race(loop, rounds=1)) == ADDRESSES
    finished = [tasks.get(id).finished for id in ids]
    assert finished == sorted(finished)


@pytest.mark.races("docs/guides/asyncio.md#queues-and-locks")
def test_event_loops_get_each_job_once(example):
    queue = velocity.open("data", share=True).queue("jobs")
    queue.put_many(ADDRESSES)
    claim = example.step("async with await")

    async def work(bodies):
        async with velocity.aio.open("data", share=True) as db:
            await claim(queue=await db.queue("jobs"), print=bodies.append)
        return bodies

    assert sorted(example.race(lambda: run_async(work([])))) == ADDRESSES
    assert not counted(queue)


@pytest.mark.parametrize(
    "name",
    [
        pytest.param("guide", marks=pytest.mark.races("docs/guides/locks.md")),
        pytest.param("help", marks=pytest.mark.races("velocity/py/api/queue/lock.py#Lock")),
    ],
)
def test_a_lock_has_one_holder(example, name, tmp_path):
    hold, log = example.prepare("with "), tmp_path / "fences"

    def record(lock):
        with log.open("a") as file:
            print(lock.fence, file=file)

    class Variables(dict):
        """Records the start of the block, which assigns `lock`, and its end, which reads it."""

        def __setitem__(self, name, lock):
            super().__setitem__(name, lock)
            record(lock)

        def __getitem__(self, name):
            if name == "lock":
                record(self.get(name))
            return super().__getitem__(name)

    assert set(example.race(lambda: hold(Variables(example.names)))) <= {"False False"}
    fences = list(map(int, log.read_text().split()))
    assert fences[::2] == fences[1::2] == sorted(set(fences)) and len(fences) == 2 * TOTAL


@pytest.mark.races("docs/guides/locks.md#fencing")
def test_a_superseded_holder_never_publishes(example):
    overtake = example.prepare("slow, fast", "print(")

    def work():
        assert overtake(names := dict(example.names)) == ["True False True"]
        names["fast"].release()
        example["publish"](names["fast"], "late")  # concurrently with the next holder
        return [names["fast"].fence]

    assert max(example.race(work, rounds=2)) == example["reports"]["latest"]["fence"]


@pytest.mark.races("docs/colonyos/embedding.md#running-executors")
def test_executors_run_each_process_once(example):
    example.run(until="threads =")
    adapter, numbers = example["adapter"], range(10, 10 + TOTAL)
    for number in numbers:
        adapter.add_process(example["Process"].create(example["square"](number)))
    drained = SimpleNamespace(is_set=lambda: not adapter.count_waiting_processes())
    define = example.step("def work")

    def work():
        define(names := dict(example.names), stopping=drained, results=[])
        names["work"](uuid4().hex)
        return names["results"]

    assert sorted(example.race(work, rounds=1)) == [n**2 for n in (7, 9, *numbers)]


@pytest.mark.parametrize("workers", ["threads"])  # the page's executors are running
@pytest.mark.races("docs/colonyos/embedding.md#workflows")
def test_each_submitter_waits_for_its_own_workflow(example):
    submit = example.prepare("specs =", "print(")
    try:
        assert example.race(submit) == ["True"] * TOTAL
    finally:
        example["stopping"].set()
        for thread in example["threads"]:
            join(thread)
    assert sorted(example["results"]) == [4] * TOTAL + [9] * TOTAL + [49, 81]
