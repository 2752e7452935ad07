"""Finds the backend for a Config.

Backends are built on this package, so they are named here and imported on first use.
"""

from __future__ import annotations

import os
from importlib import import_module
from typing import Any

from velocity.py.api.backend import Backend
from velocity.py.config.settings import Config

_EMBEDDED = "velocity.py.embedded.backend:EmbeddedBackend"
_SHARED = "velocity.py.shared.opening:open_shared"
_NODE = "velocity.py.cluster.backend:NodeBackend"
_OFFLINE_NODE = "velocity.py.cluster.offline:OfflineBackend"


def backend_for_config(config: Config) -> Backend:
    """Open the database that the settings describe."""
    if config.cluster is not None:
        name = _NODE
    elif config.data_dir and os.path.exists(os.path.join(config.data_dir, "replicated/MANIFEST")):
        name = _OFFLINE_NODE
    else:
        name = _SHARED if config.share else _EMBEDDED
    backend: Backend = load(name)(config)
    return backend


def load(name: str) -> Any:
    """Import the object that a name of the form "module:attribute" refers to."""
    module, _, attribute = name.partition(":")
    return getattr(import_module(module), attribute)
