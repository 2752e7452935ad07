"""Resumes Huey's pending and unacknowledged tasks, and a half-finished pipeline and chord."""

from huey.exceptions import TaskException

from velocity.huey import VelocityHuey

TASKS_MAX = 20
order = []


def divide(a: float, b: float) -> float:
    order.append(a)
    return a / b


def error_of(huey: VelocityHuey, id: str) -> str:
    try:
        huey.result(id)
    except TaskException as error:
        return error.metadata["error"]
    return ""


def resume(url: str, stored: dict) -> dict:
    huey = VelocityHuey("my shop", url=url, lease=600, max_attempts=5, read_timeout=0.05)
    enqueue_division = huey.task()(divide)
    huey.task(name="total")(lambda parts: sum(parts))
    ids = stored["ids"]
    observed = {
        "succeeded": huey.result(ids["succeeded"]),
        "key": huey.get("key é"),
        "locked": huey.is_locked("import"),
        "failed": error_of(huey, ids["failed"]),
    }
    enqueue_division(7, 1, priority=1)
    for _ in range(TASKS_MAX):
        if (task := huey.dequeue()) is None:
            break
        huey.execute(task)
        huey.ack(task)
    for name in "unacknowledged", "urgent", "pipeline", "chord":
        observed[name] = huey.result(ids[name])
    return observed | {"order": order, "scheduled": [task.id for task in huey.scheduled()]}
