"""The collections that Celery's data is stored in, and the URLs of their database."""

import re

import velocity

MESSAGES = "celery_messages"  # a job queue, with one topic for each of Celery's queues
BINDINGS = "celery_bindings"
REVOCATIONS = "celery_revocations"
RESULTS = "celery_results"
CHORDS = "celery_chords"
RUNS = "celery_beat"

LEASE = 30  # seconds, by default

_TOKEN = re.compile(r"(?<=[?&]token=)[^&]*")
_CREDENTIALS = re.compile(r"(?<=://)[^/?]*(?=@)")


def collection(db: velocity.VelocityDB, name: str) -> velocity.Collection:
    """Return a collection, and create it if it does not exist."""
    try:
        return db.collection(name)
    except velocity.NotFoundError:
        db.create_collection(name, consistency="strong", if_not_exists=True, shard=False)
        return db.collection(name)


def masked(url: str, mask: str = "**") -> str:
    """Return a URL without its secrets. kombu's own function cannot parse all of our forms."""
    return _TOKEN.sub(lambda _: mask, _CREDENTIALS.sub(lambda _: mask, url, count=1))
