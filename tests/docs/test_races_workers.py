"""The introductory examples of queues, workers and recurring jobs, run by concurrent workers."""

import pytest

from support.queues import counted
from support.races import TOTAL, WORKERS

IDS = [f"n{n:03}" for n in range(TOTAL)]


@pytest.mark.races("README.md#a-job-queue")
def test_each_reminder_is_sent_once(example):
    claim = example.prepare("if job")
    example["reminders"].purge()
    example["reminders"].put_many({"to": id} for id in IDS)
    assert sorted(line.split()[1] for line in example.race(claim)) == IDS


def add_repairs(example):
    example["repairs"].put_many((id, {"bike": "b1"}) for id in IDS)
    example["todo"].purge()
    example["todo"].put_many({"repair": id} for id in IDS)


@pytest.mark.races("docs/getting-started/tutorial.md#queue-work")
def test_each_repair_is_claimed_once(example):
    claim = example.prepare("if job")
    add_repairs(example)
    assert sorted(line.split()[0] for line in example.race(claim)) == IDS


@pytest.mark.races("docs/getting-started/tutorial.md#use-a-transaction")
def test_each_repair_is_charged_once(example):
    finish = example.prepare("if job")
    add_repairs(example)
    example.race(finish)
    assert example["bikes"]["b1"]["price"] == 40 + 25 * TOTAL and not counted(example["todo"])


@pytest.mark.races("docs/guides/workers.md#a-worker-inside-your-program")
def test_workers_that_come_and_go_send_each_email_once(example):
    printed = example.race(example.prepare("stop =", "worker.join"))
    assert printed == ["sent to ada@example.com"] * TOTAL
    assert [job.attempts for job in example["emails"].list("done")] == [1] * TOTAL


@pytest.mark.races("docs/guides/recurring-jobs.md")
def test_each_occurrence_is_claimed_once(example):
    printed = example.race(example.prepare("tasks.schedule", "with "), rounds=2)
    assert len(set(printed)) == 2 * WORKERS


@pytest.mark.races("docs/guides/queue-control.md#rescheduling-and-debouncing")
def test_concurrent_replacements_leave_one_job(example):
    example.race(example.prepare("for revision"))
    [job] = example["tasks"].list()
    assert (job.id, job.state, job.body) == ("index-42", "delayed", 2)
