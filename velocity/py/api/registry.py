"""The parts of higher layers that `api` uses, by name.

They import `api`, so it can import them only on first use, and import-linter does not see that.
No other module of `api` names a higher layer.
"""

from functools import partial
from importlib import import_module
from typing import Any

from velocity.py import moved_object

# Backends
EMBEDDED_BACKEND = "velocity.py.embedded.backend:EmbeddedBackend"
MONGODB_BACKEND = "velocity.py.mongodb.backend:MongoBackend"
NODE_BACKEND = "velocity.py.cluster.backend:NodeBackend"
OFFLINE_NODE_BACKEND = "velocity.py.cluster.offline:OfflineBackend"
REMOTE_BACKEND = "velocity.py.client.remote:open_remote"
SHARED_BACKEND = "velocity.py.shared.opening:open_shared"

# The metadata of a collection in the embedded engine
EMPTY_DEFINITION = "velocity.py.embedded.metadata:empty_definition"
FIRST_METADATA = "velocity.py.embedded.evolve:first_metadata"

# Files and tables
CONVERTED_STREAM = "velocity.py.tools.formats.arrow.declined:ConvertedStream"
EXPORT_FILE = "velocity.py.tools.transfer.exporting:export_file"
IMPORT_FILE = "velocity.py.tools.transfer.collection_import:import_file"
TYPED_IMPORT_FILE = "velocity.py.tools.transfer.typed_import:import_file"
TYPED_PUT_ARROW = "velocity.py.tools.transfer.typed_import:put_arrow"
UNIQUE_NAMES = "velocity.py.tools.formats.column_names:unique_names"


def load(name: str) -> Any:
    """Import the object that a name of the form "module:attribute" refers to."""
    module, _, attribute = name.partition(":")
    return getattr(import_module(module), attribute)


__getattr__ = partial(moved_object, __name__)
