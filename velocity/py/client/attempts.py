"""Connection attempts: making several at once, and describing those that failed."""

import threading
import time
from collections.abc import Callable, Sequence

from velocity._core.errors import UnavailableError
from velocity.py.client.connection import BROKEN, Connection, reason
from velocity.py.client.identity import ForeignServerError
from velocity.py.tls.errors import tls_mistake
from velocity.py.wire.addresses import Address

GRACE = 0.5  # seconds that the other addresses get after the first has responded
_CHECK_TLS = (
    "Check that the server uses TLS and trusts the CA of the client's certificate, and that this "
    "certificate is not revoked"
)
_TRY_TLS = "The server may require TLS. If so, pass tls=TLSConfig(...)"

Attempt = tuple[Address, Connection | Exception]


def attempt_all(
    addresses: Sequence[Address], connect: Callable[[Address], Connection]
) -> list[Attempt]:
    """Connect to all addresses concurrently, and return the results in their order.

    Once one has accepted or rejected the client, those that do not finish soon are abandoned.
    """
    results: dict[int, Connection | Exception] = {}
    finished, abandoned = threading.Condition(), False

    def attempt(index: int) -> None:
        result: Connection | Exception
        try:
            result = connect(addresses[index])
        except Exception as error:
            result = error
        with finished:
            if not abandoned:
                results[index] = result
                finished.notify()
            elif isinstance(result, Connection):
                result.close()

    def all_finished() -> bool:
        return len(results) == len(addresses)

    def any_responded() -> bool:
        return any(not isinstance(each, BROKEN) or tls_mistake(each) for each in results.values())

    start = time.monotonic()
    for index in range(len(addresses)):
        threading.Thread(target=attempt, args=(index,), name="velocity-dial", daemon=True).start()
    with finished:
        finished.wait_for(lambda: all_finished() or any_responded())
        # On a slow network or a busy machine, the others need about as long as the first.
        finished.wait_for(all_finished, max(GRACE, time.monotonic() - start))
        abandoned = True
    return [(addresses[index], results[index]) for index in sorted(results)]


class Failures:
    """Why each address has failed.

    Attributes:
        misconfigured: The addresses at which a retry cannot succeed without an operator.
    """

    def __init__(self, uses_tls: bool) -> None:
        self._uses_tls = uses_tls
        self._found: dict[str, tuple[str, str]] = {}  # the cause and the remedy, by address
        self.misconfigured: set[Address] = set()

    def add(self, address: Address, error: Exception) -> None:
        foreign = (str(error), error.remedy) if isinstance(error, ForeignServerError) else None
        if mistake := foreign or tls_mistake(error):
            self._found[address.text] = mistake
            self.misconfigured.add(address)
        # An earlier cause is more precise than a later reset, which can overtake a TLS alert, or
        # than the timeout of the last attempt, which has little time.
        elif address.text not in self._found or not (
            isinstance(error, TimeoutError) or _is_dropped(error)
        ):
            self._found[address.text] = self._diagnose(address, error)
            self.misconfigured.discard(address)

    def _diagnose(self, address: Address, error: Exception) -> tuple[str, str]:
        if not _is_dropped(error) or address.path is not None:
            return reason(error), "Check the address, or start a server with `velocity serve`"
        if self._uses_tls:
            remedy = _CHECK_TLS
        else:
            remedy = _TRY_TLS
        return "the server closed the connection during the handshake", remedy

    def error(self) -> UnavailableError:
        causes = "; ".join(f"{text}: {cause}" for text, (cause, _) in self._found.items())
        remedies = dict.fromkeys(remedy for _, remedy in self._found.values())
        code = "tls_expected" if _TRY_TLS in remedies else "cannot_connect"
        problem = f"cannot connect to a server ({causes})"
        return UnavailableError(problem, "not-applied", code=code, remedy=". ".join(remedies))


def _is_dropped(error: Exception) -> bool:
    """Return whether the server closed the connection without giving a reason."""
    if isinstance(error, (ConnectionResetError, BrokenPipeError, EOFError)):
        return True
    return type(error).__name__ in ("SSLEOFError", "SSLZeroReturnError")  # without importing ssl
