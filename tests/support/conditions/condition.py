"""What all conditions share: when one is imposed, and on which databases."""

import threading
import weakref
from collections import Counter
from contextlib import contextmanager

import velocity
from support.backends import MODES
from support.blocks import outside
from support.proxies import Layer
from velocity.py.api.methods import METHODS

FIRST_CALLS = 4


def is_query_of_transaction(proxy, name):
    transactions = velocity.Transaction, velocity.TypedTransaction
    return isinstance(proxy, transactions) and name in ("count", "find", "find_one", "scan")


class Condition(Layer):
    """Imposes itself between a test's calls, whenever no other call is running.

    Tests make thousands of calls in loops. After the first calls of a method, it is therefore
    imposed only before the 8th, the 16th and so on. `imposed` counts that for each method.
    """

    modes = MODES
    lacks = frozenset()

    def __init__(self, endpoint, settings, needs):
        super().__init__()
        self.endpoint, self.settings, self.needs = endpoint, settings, needs
        self.imposed = Counter()
        self._calls, self._running, self._lock = Counter(), 0, threading.RLock()

    @classmethod
    def modes_of(cls, backend):
        return tuple(mode for mode in backend.modes if mode in cls.modes)

    @staticmethod
    def prepare(settings):
        """Return the settings to deploy."""
        return settings

    @staticmethod
    def discard(path):
        """Undo `prepare`."""

    def open(self):
        self.db = self.endpoint.open()
        return self.wrap(self.db)

    def close(self):
        """End the condition. It may be called repeatedly."""

    @property
    def owner(self):
        """The database that executes the test's calls."""
        return self.endpoint.owner or self.db

    def impose(self, proxy, name) -> bool:
        """Establish the condition before a call. Return False if it cannot apply to that call."""
        raise NotImplementedError

    def must_work(self, name):
        """Whether a method has to succeed under the condition."""
        return True

    def before_call(self, proxy, name, arguments):
        if proxy._target is self.db and name in ("close", "__exit__"):
            self.close()
        elif not self._running and not self.db.closed:
            key = proxy.__class__, name
            self._calls[key] = count = self._calls[key] + 1
            if count <= FIRST_CALLS or count.bit_count() == 1:
                self.imposed[name] += self.impose(proxy, name)

    @contextmanager
    def _calling(self, proxy, name, arguments=()):
        with self._lock:
            outside(self.before_call, proxy, name, arguments)
            self._running += 1
        try:
            yield
        finally:
            with self._lock:
                self._running -= 1

    def call(self, proxy, name, args, kwargs):
        arguments = [*map(self._proxy_of, args)]  # a restart rebinds them
        with self._calling(proxy, name, [*args, *kwargs.values()]):
            return super().call(proxy, name, [*map(self.unwrap, arguments)], kwargs)

    def _proxy_of(self, value):
        if type(value) is list and value and isinstance(value[0], velocity.Job):
            return [*map(self._proxy_of, value)]
        return self.proxies.get(id(value), value)

    def read(self, proxy, name):
        if name not in METHODS:
            return super().read(proxy, name)
        with self._calling(proxy, name):
            return super().read(proxy, name)


class WithOwnCollection(Condition):
    """A condition that writes to a collection, which the test does not see."""

    OWN = "unrelated"
    lacks = frozenset({"sole_writer", "sequence_numbers", "stats"})

    def __init__(self, endpoint, settings, needs):
        super().__init__(endpoint, settings, needs)
        self.watches = weakref.WeakSet()

    @property
    def could_overrun_a_watch(self):
        """Without a log, the changes of all collections share one bounded buffer."""
        return bool(self.watches) and self.settings["storage_mode"] == "memory-only"

    def call(self, proxy, name, args, kwargs):
        result = super().call(proxy, name, args, kwargs)
        if name == "watch":
            self.watches.add(result)
        if proxy._target is not self.db or name not in ("list_collections", "__iter__"):
            return result
        names = [each for each in result if each != self.OWN]
        return iter(names) if name == "__iter__" else names
