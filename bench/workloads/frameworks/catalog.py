"""The frameworks, with the packages that they require and the commands of their workers."""

from dataclasses import dataclass
from importlib.metadata import PackageNotFoundError, version

from bench.harness.tables import VELOCITY
from bench.peers.registry import UNAVAILABLE

REDIS = "Redis"
APPS = "bench.workloads.frameworks"


@dataclass(frozen=True)
class Framework:
    name: str
    app: str  # the module of the application
    packages: tuple[str, ...]
    workers: dict[str, str]  # Python's arguments, by backend. Without one, the producer runs tasks.
    redis_packages: tuple[str, ...] = ()

    def backends(self) -> list[str]:
        """Return the backends that are installed."""
        if not installed(self.packages):
            return []
        with_redis = REDIS not in UNAVAILABLE and installed(self.redis_packages)
        return [VELOCITY, REDIS] if with_redis else [VELOCITY]


def installed(packages: tuple[str, ...]) -> bool:
    try:
        return all(map(version, packages))
    except PackageNotFoundError:
        return False


CELERY_WORKER = f"-m celery -A {APPS}.celery_app worker -c 2 --without-mingle --without-gossip"
HUEY_WORKER = f"-m huey.bin.huey_consumer {APPS}.huey_app.huey -w 2 -k process -q"
# RQ's default worker would fork for each task, which takes several times as long.
RQ_WORKER = "-m django rqworker -v 0 --job-class django_tasks_rq.Job --worker-class rq.SimpleWorker"

FRAMEWORKS = [
    Framework(
        "Celery",
        f"{APPS}.celery_app",
        ("celery",),
        {VELOCITY: CELERY_WORKER, REDIS: CELERY_WORKER},
    ),
    Framework(
        "Django",
        f"{APPS}.django_app",
        ("django",),
        {VELOCITY: "-m django velocity_worker -v 0", REDIS: RQ_WORKER},
        redis_packages=("django-tasks", "django-tasks-rq", "rq"),
    ),
    Framework("APScheduler", f"{APPS}.apscheduler_app", ("apscheduler",), {}),
    Framework("Huey", f"{APPS}.huey_app", ("huey",), {VELOCITY: HUEY_WORKER, REDIS: HUEY_WORKER}),
]
PACKAGES = [name for each in FRAMEWORKS for name in (*each.packages, *each.redis_packages)]
