"""Lets the callers that wait for the same change share the error of one check."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from hashlib import sha256

from velocity._core.errors import SchemaError, UniqueError
from velocity.py.embedded.metadata import pack, unpack
from velocity.py.external.leases import Lease, State, rejection_of, token_of
from velocity.py.wire.errors import error_data, error_of


@contextmanager
def sharing_rejection(lease: Lease, definition: bytes) -> Iterator[None]:
    """Enclose the check of a definition."""
    try:
        yield
    except (SchemaError, UniqueError) as error:
        lease.reject(sha256(definition).digest(), pack(error_data(error)))
        raise


class Waiter:
    """Ignores the checks that began before its call, whose caller may have fixed the documents."""

    def __init__(self) -> None:
        self._earlier: set[str] | None = None  # their tokens

    def raise_if_rejected(self, lease: State | None, definition: Callable[[], bytes]) -> None:
        """Call it with each reading of the lease."""
        rejection = rejection_of(lease)
        if self._earlier is None:
            self._earlier = {token_of(lease), rejection["token"] if rejection else ""}
        elif rejection and rejection["token"] not in self._earlier:
            if rejection["change"] == sha256(definition()).digest():
                raise error_of(unpack(rejection["error"]))
