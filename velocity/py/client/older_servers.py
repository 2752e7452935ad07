"""What a client does when its server has an earlier release, and so lacks a feature.

Each attempt of a call consults FALLBACKS with the features of its connection, because a failover
can lead to another release. The core's requests by id get their features in `fast_path.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity._core.errors import ConfigError, revisions_unsupported
from velocity.py.api.backend import no_queue_rules
from velocity.py.api.methods import Method
from velocity.py.api.queue.events import needs_current_rules
from velocity.py.api.writes.revisions import expects_revision
from velocity.py.rpc.snapshot_backend import token_of
from velocity.py.rpc.snapshots import lost_snapshot
from velocity.py.wire import features
from velocity.py.wire.features import Features

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection


class OlderServerError(Exception):
    """Nothing was sent. The caller gets the same effect with calls that the server supports."""


class Call(NamedTuple):
    """A call as a server of this release receives it.

    Attributes:
        has_deadline: Each attempt sends the time that is left, as the argument `timeout`.
        unmet: A commit asks for an unmet condition as its result, which the core can report.
    """

    method: Method
    collection: Collection | None
    args: Sequence[Any]
    kwargs: Mapping[str, Any]
    has_deadline: bool = False
    unmet: bool = False


class Fallback(NamedTuple):
    """What becomes of the calls that need a feature, on a server without it.

    Attributes:
        method: The name of their method, or None for any.
        when: Selects among the calls of that method, unless it is None.
        rewrite: Returns the call to send instead. Without it, the call raises `error`.
    """

    feature: str
    method: str | None
    when: Callable[[Call], object] | None = None
    error: Callable[[], Exception] = OlderServerError
    rewrite: Callable[[Call], Call] | None = None


def _reads_snapshot(call: Call) -> bool:
    return bool(token_of(call.collection))


def _completes_jobs(call: Call) -> bool:
    return any(op[0] == "done" for op in call.args[0])


def _expects_revision(call: Call) -> bool:
    return expects_revision(call.method.name, call.args, call.kwargs)


def _needs_delays(call: Call) -> bool:
    event, _, duration, backoff = call.args
    return needs_current_rules(event, duration, backoff)


def _writes_in_batches(call: Call) -> bool:
    return call.method.writes_documents and "batch_size" in call.kwargs


def _passes(keyword: str) -> Callable[[Call], bool]:
    return lambda call: keyword in call.kwargs


def _has_keywords(call: Call) -> bool:
    return bool(call.kwargs)


def _without_keywords(call: Call) -> Call:
    return call._replace(kwargs={})


def _with_required_documents(call: Call) -> Call:
    """0.1.0 skips no operation of a commit, so a missing document is a conflict."""
    ops, *rest = call.args
    required = [[kind.removesuffix("_if_present"), *details] for kind, *details in ops]
    return call._replace(args=[required, *rest])


def _no_timeouts() -> ConfigError:
    return ConfigError(
        "the server does not support the timeout argument. Upgrade the server, or omit it"
    )


def _no_native_types() -> ConfigError:
    return ConfigError(
        "the server does not support native types",
        code="upgrade_required",
        remedy="Upgrade the server to VelocityDB 0.3.0 or later",
    )


def _no_snapshots() -> ConfigError:
    return ConfigError(
        "the server does not support snapshots",
        code="upgrade_required",
        remedy="Upgrade the server, or the owner of the data directory, to 0.4.0 or later",
    )


def no_load() -> ConfigError:
    """The error for a server that has rejected `load`, which no feature announces."""
    return ConfigError(
        "the server must run VelocityDB 0.2.0 or later to store documents with their versions and "
        "times. Upgrade the server"
    )


# The first row that raises decides the error.
FALLBACKS = (
    # The call fails. Without its feature, a read of a snapshot would return live data.
    Fallback(features.SNAPSHOTS, None, _reads_snapshot, lost_snapshot),
    Fallback(features.SNAPSHOTS, "snapshot", error=_no_snapshots),
    Fallback(features.REVISIONS, "compare_and_swap", _expects_revision, revisions_unsupported),
    Fallback(features.REVISIONS, "transact", _expects_revision, revisions_unsupported),
    Fallback(features.QUEUE_RULES, "commit", _completes_jobs, no_queue_rules),
    Fallback(features.QUEUE_RULES, "revalidate", _completes_jobs, no_queue_rules),
    Fallback(features.TYPES, "create_collection", _passes("native_types"), _no_native_types),
    Fallback(features.TYPES, "migrate_types", error=_no_native_types),
    # The caller catches OlderServerError, and does what the comment says.
    Fallback(features.REVALIDATION, "revalidate"),  # repeats its searches
    Fallback(features.BACKFILL, "backfill"),  # sends an ordinary update
    Fallback(features.FIRST_MATCH, "first_match"),  # takes the result of `find_one` as final
    Fallback(features.BATCHES, None, _writes_in_batches),  # sends each batch
    Fallback(features.PLACEMENT, "create_collection", _passes("shard")),  # omits `shard`
    Fallback(features.PLACEMENT, "shard"),  # treats every collection as sharded
    Fallback(features.QUEUE_DELAYS, "queue_apply", _needs_delays),  # uses conditional writes
    Fallback(features.QUEUE_EVENTS, "queue_apply"),  # sends a change for each job
    Fallback(features.QUEUE_EVENTS, "queue_take"),  # sends a claim
    Fallback(features.QUEUE_EVENTS, "queue_enable"),  # reports that rules are unsupported
    # The call fails, unless a row above has replaced it.
    Fallback(features.LIMITS, None, lambda call: call.has_deadline, _no_timeouts),
    # The call is sent in an earlier form.
    Fallback(features.LIMITS, "config", rewrite=lambda call: call._replace(args=())),
    Fallback(features.LIMITS, "commit", rewrite=_with_required_documents),
    Fallback(features.UNMET, "commit", rewrite=lambda call: call._replace(unmet=False)),
    Fallback(features.PAGE_LEVELS, "scan_page", _has_keywords, rewrite=_without_keywords),
    Fallback(features.SUMMARIES, "watch", _has_keywords, rewrite=_without_keywords),
)


def fallbacks_of(call: Call) -> list[Fallback]:
    """Return the rows for the features that a call needs."""
    return [row for row in _rows_of(call.method.name) if row.when is None or row.when(call)]


@cache
def _rows_of(method: str) -> list[Fallback]:
    return [row for row in FALLBACKS if row.method in (None, method)]


def adapted(call: Call, fallbacks: Sequence[Fallback], offered: Features) -> Call:
    """Return the call for a server with these features, or raise the error of a fallback."""
    for row in fallbacks:
        if row.feature in offered:
            continue
        if row.rewrite is None:
            raise row.error()
        call = row.rewrite(call)
    return call
