"""Proxies of a database and of every handle that comes from it, so that each call can be observed.

They forward any public method by its name. A new method therefore needs no change here.
"""

import weakref
from collections.abc import Iterator, MappingView
from functools import cache, partial

import velocity
from velocity.py.api.methods import METHODS
from velocity.py.api.queue.listener import Listener

COLLECTIONS = (velocity.Collection, velocity.TypedCollection)
HANDLES = (
    *COLLECTIONS,
    *(velocity.VelocityDB, velocity.Snapshot, velocity.Transaction, velocity.TypedTransaction),
    *(velocity.Queue, velocity.Job, velocity.Lock, Listener),
    *(Iterator, MappingView),
)
# Python looks these up on the class.
PROTOCOLS = [
    *(name for name in METHODS if name.startswith("__")),
    *("__enter__", "__exit__", "__next__", "__arrow_c_stream__"),
]


class Proxy:
    """Passes for its `_target`. The `_layer` makes its calls."""

    __class__ = property(lambda self: self._target.__class__)
    __hash__ = object.__hash__

    def __eq__(self, other):
        return self._target == self._layer.unwrap(other)

    def __repr__(self):
        return repr(self._target)

    def __reduce_ex__(self, protocol):
        return self._target.__reduce_ex__(protocol)

    def __getattr__(self, name):
        if name.startswith("_") and name != "_jobs":  # tests edit a queue's documents through it
            return getattr(self._target, name)
        if callable(getattr(self.__class__, name, None)):
            return partial(_forward(name), self)
        return self._layer.read(self, name)

    def __setattr__(self, name, value):
        if name.startswith("_"):
            setattr(self._target, name, value)
        else:
            vars(self)[name] = value


def without_proxies(handle):
    """The real handle, for private interfaces."""
    return without_proxies(handle._target) if issubclass(type(handle), Proxy) else handle


@cache
def _forward(name):
    def method(proxy, /, *args, **kwargs):
        layer = proxy._layer
        return layer.call(proxy, name, [*map(layer.unwrap, args)], kwargs)

    return method


@cache
def _proxy_class(kind):
    names = [name for name in (*PROTOCOLS, "close") if hasattr(kind, name)]
    return type(kind.__name__, (Proxy,), {name: _forward(name) for name in names})


class Layer:
    """The proxies of one database. A subclass extends `call` and `read`."""

    def __init__(self):
        self.proxies = weakref.WeakValueDictionary()  # by the id of the target

    def call(self, proxy, name, args, kwargs):
        return self.wrap(getattr(proxy._target, name)(*args, **kwargs))

    def read(self, proxy, name):
        return self.wrap(getattr(proxy._target, name))

    def wrap(self, result):
        if type(result) is list and result and isinstance(result[0], velocity.Job):
            return [*map(self.wrap, result)]
        if not isinstance(result, HANDLES):
            return result
        proxy = self.proxies.get(id(result))
        if proxy is None or proxy._target is not result:
            proxy = _proxy_class(result.__class__)()
            self.bind(proxy, result)
        return proxy

    def bind(self, proxy, target):
        vars(proxy).update(_layer=self, _target=target)
        self.proxies[id(target)] = proxy

    def unwrap(self, value):
        if type(value) is list and value and isinstance(value[0], velocity.Job):
            return [*map(self.unwrap, value)]
        return value._target if issubclass(type(value), Proxy) and value._layer is self else value
