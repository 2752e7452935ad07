"""Constants of ColonyOS, with the values that its server and its SDKs use."""

from datetime import UTC, datetime

# States of processes and process graphs.
WAITING, RUNNING, SUCCESS, FAILED, CANCELLED = range(5)

# States of executors. PENDING is also the state of an attribute whose process is waiting.
PENDING, APPROVED, REJECTED, UNREGISTERED = range(4)

# Types of attributes.
IN, OUT, ERR, ENV = range(4)

NOTSET = -1
ZERO_TIME = datetime(1, 1, 1, tzinfo=UTC)  # Go's zero time, which means "not set"

PRIORITY_MIN, PRIORITY_MAX = -50_000, 50_000  # the server checks them, the database does not
