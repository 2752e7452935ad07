"""copy: the public function."""

import os
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from functools import partial
from threading import Event

from velocity._core.errors import ConfigError
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import consistency_setting, flag_setting
from velocity.py.records.copying import CopyProgress, CopyReport
from velocity.py.records.enums import Consistency
from velocity.py.tools.copying.options import PARALLEL, PARALLEL_MAX, Options


def copy(
    source: VelocityDB | str | os.PathLike[str],
    target: VelocityDB | str | os.PathLike[str],
    *,
    collections: Iterable[str] | None = None,
    unsharded: Iterable[str] = (),
    consistency: Consistency | str | None = None,
    overwrite: bool = False,
    follow: bool = False,
    parallel: int = PARALLEL,
    stop: Event | None = None,
    progress: Callable[[CopyProgress], object] | None = None,
) -> CopyReport:
    """Copy a database to another, and verify the result.

    Schemas, indexes, consistency levels, versions, times and expiry are kept. After an error or a
    crash, call it again to resume: it continues from its last checkpoint, even if the source has
    changed. Nothing else may write to the copied collections of the target until a copy has
    succeeded.

    Args:
        source: An open database, a data directory, or an address or URL as for `connect`. Without
            `follow`, it must not change during the copy.
        target: The same for the destination. A data directory is created if it does not exist.
        collections: The names of the collections to copy. None means all.
        unsharded: The names of collections to create with `shard=False`. A collection that is
            unsharded in the source stays so.
        consistency: The consistency level of all copied collections. None keeps their levels,
            except that `local` collections become `strong` in a cluster.
        overwrite: Replace the documents and definitions of target collections with the same names,
            and revert what others have written to an unfinished copy.
        follow: Keep applying the source's changes until `stop` is set.
        parallel: The number of id ranges that are copied or verified at a time, from 1 to 64.
        stop: Required with `follow`. Set it after the source's writers have stopped. The copy
            then applies and verifies the remaining changes, and returns.
        progress: A function that is called with a `CopyProgress`, in the calling thread.

    Returns:
        A report that describes the copy.

    Raises:
        ConfigError: An argument is invalid, both databases are the same, the target has other data
            in these collections, or it cannot hold one of them.
        NotFoundError: The source, or a named collection, does not exist.
        ConflictError: Verification found a difference, or the source changes too fast to follow or
            is still being written after `stop`. The copy is unfinished and can be resumed.

    Examples:
        >>> import velocity
        >>> with velocity.open() as old, velocity.open() as new:
        ...     version = old.create_collection("users").put("ada", {"age": 36})
        ...     velocity.copy(old, new)
        CopyReport(collections=['users'], documents=1, written=1, deleted=0)
    """
    # Imported on first use, to keep startup fast.
    from velocity.py.tools.copying import endpoints, follower, job

    if flag_setting("follow", follow) != (stop is not None):
        raise ConfigError("follow=True and stop=threading.Event() must be passed together")
    if stop is not None and not callable(getattr(stop, "is_set", None)):
        raise ConfigError(f"stop must be a threading.Event, got {type(stop).__name__}")
    if progress is not None and not callable(progress):
        raise ConfigError(f"progress must be a function, got {type(progress).__name__}")
    options = Options(
        None if collections is None else _names("collections", collections),
        _names("unsharded", unsharded),
        None if consistency is None else consistency_setting("consistency", consistency),
        flag_setting("overwrite", overwrite),
        follow,
        _parallel(parallel),
        progress or (lambda state: None),
    )
    endpoints.check_paths(source, target)
    with ExitStack() as stack:
        source = stack.enter_context(endpoints.opened("source", source))
        target = stack.enter_context(endpoints.opened("target", target))
        running = stack.enter_context(job.retried(partial(job.CopyJob, source, target, options)))
        if stop is None:
            running.copy_once()
        else:
            follower.Follower(running, stop).run()
        return running.finish()


def _parallel(given: int) -> int:
    if type(given) is int and 1 <= given <= PARALLEL_MAX:
        return given
    raise ConfigError(f"parallel must be an integer from 1 to {PARALLEL_MAX}, got {given!r:.80}")


def _names(argument: str, given: Iterable[str]) -> frozenset[str]:
    if isinstance(given, Iterable) and not isinstance(given, str):
        given = list(given)
        if all(isinstance(name, str) for name in given):
            return frozenset(given)
    raise ConfigError(f"{argument} must be a list of collection names, got {given!r:.80}")
