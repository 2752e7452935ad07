"""Opens a directory that several processes share: as its owner, or as a client of the owner."""

import contextlib
import errno
import time
from collections.abc import Iterator
from contextvars import ContextVar

from velocity._core.errors import ConfigError, DatabaseLockedError, StorageError, VelocityError
from velocity.py.api.backend import Backend
from velocity.py.config.comparison import differences, passed
from velocity.py.config.settings import Config
from velocity.py.embedded.opening import OtherSettingsError
from velocity.py.shared.fork import OwnerBackend
from velocity.py.shared.guest import PAUSE, SharedBackend, SharedPool, anchored
from velocity.py.shared.ownership import delegates
from velocity.py.shared.servable import ServableClient

# Seconds for which a denied open is retried: another user's new file gets its group a moment later.
PERMISSION_WAIT = 0.25
# The limits that only the owner can apply.
OWNER_LIMITS = (
    "cache_size", "max_memory", "flush_interval", "history_size", "history_age", "query_memory",
    "query_timeout", "slow_query",
)  # fmt: skip

_clients_only = ContextVar("clients_only", default=False)


@contextlib.contextmanager
def clients_only() -> Iterator[None]:
    """Make shared handles clients even in the owner, so that it can delegate its ownership."""
    token = _clients_only.set(True)
    try:
        yield
    finally:
        _clients_only.reset(token)


def open_shared(config: Config) -> Backend:
    attempt = _open_client if delegates() or _clients_only.get() else _open_owner_or_client
    end = time.monotonic() + PERMISSION_WAIT
    while True:
        try:
            return attempt(config)
        except StorageError as error:
            if error.errno != errno.EACCES or time.monotonic() >= end:
                raise
        time.sleep(PAUSE)


def _open_client(config: Config) -> Backend:
    pool = SharedPool(absolute := anchored(config))
    try:
        reached = pool.reach(absolute, time.monotonic() + config.timeout)
        if isinstance(reached, VelocityError):
            raise reached
    except BaseException:
        pool.close()
        raise
    pool.keep(reached)
    return _with_same_limits(ServableClient(config, pool))


def _open_owner_or_client(config: Config) -> Backend:
    """Try both in turn until the timeout: the owner may be starting or exiting."""
    end = time.monotonic() + config.timeout
    while True:
        try:
            return OwnerBackend(config)
        except OtherSettingsError:
            raise
        except DatabaseLockedError as error:
            locked = error
        pool = SharedPool(anchored(config))
        if (connection := pool.join(end)) is not None:
            pool.keep(connection)
            return _with_same_limits(SharedBackend(config, pool))
        if time.monotonic() >= end:
            raise pool.unreachable(locked)
        time.sleep(PAUSE)


def _with_same_limits(client: SharedBackend) -> Backend:
    """Close the client and raise ConfigError, unless the owner has the limits that it passed."""
    config = client.config
    try:
        names = passed(config, OWNER_LIMITS)
        if names and (other := differences(client.server_config(), config, names)):
            raise ConfigError(
                f"{config.data_dir}: the process that owns the data directory has {other}. Use "
                "the same settings in every process"
            )
    except BaseException:
        client.close()
        raise
    return client
