"""One database handle for each URL, which all backends of a process share.

Frameworks create their backends many times, and have no reliable point at which to close them. So a
handle stays open until the process exits. A forked child continues to use it.

A process may turn out to be a worker after it has opened a shared directory, and must then give up
its ownership. Only the handle of a client outlasts that.
"""

import velocity
from velocity.py.shared.opening import clients_only

_handles: dict[str, velocity.VelocityDB] = {}


def database(url: str) -> velocity.VelocityDB:
    """Return the handle of a URL, as `velocity.from_url` opens it."""
    while (db := _handles.get(url)) is None or db.closed:
        if db is not None:
            _handles.pop(url, None)
        with clients_only():
            opened = velocity.from_url(url)
        if _handles.setdefault(url, opened) is not opened:  # another thread was faster
            opened.close()
    return db
