"""Resumes APScheduler's jobs: one with each trigger, a paused one and an overdue one."""

from datetime import UTC

from apscheduler.schedulers.background import BackgroundScheduler

from support.waiting import eventually

runs = []


def record(*args: object, **kwargs: object) -> None:
    runs.append([args, kwargs])


def describe(scheduler: BackgroundScheduler) -> list:
    return [
        [
            job.id,
            job.name,
            type(job.trigger).__name__,
            list(job.args),
            job.kwargs,
            job.next_run_time and job.next_run_time.timestamp(),
        ]
        for job in scheduler.get_jobs()
    ]


def resume(url: str, stored: dict) -> dict:
    store = {"type": "velocity", "url": url}  # selected by its entry point
    scheduler = BackgroundScheduler({"apscheduler.jobstores.default": store}, timezone=UTC)
    scheduler.start(paused=True)
    before = describe(scheduler)
    scheduler.resume()
    eventually(lambda: runs and scheduler.get_job("overdue") is None)
    after = describe(scheduler)
    scheduler.modify_job("cron", args=[2])
    modified = scheduler.get_job("cron").args
    scheduler.shutdown()
    return {"jobs before": before, "runs": runs, "jobs after": after, "modified args": modified}
