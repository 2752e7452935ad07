"""Decides whether changed certificate files may replace those in use.

The settings of the peers are unknown, but they accept the certificate in use. So both certificates
go through the same handshakes, in memory, and the new one must pass each that the old one passes.
A server whose `ca` did not issue its certificate therefore needs no renewal from that CA.
"""

import ssl
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import NamedTuple

from velocity._core.errors import ConfigError
from velocity.py.tls.errors import without_internals
from velocity.py.tls.filter import PythonFilter
from velocity.py.tls.holder import Holder, Side
from velocity.py.tls.loading import load_certificate, presenting_context, verifying_context
from velocity.py.tls.pem import Certificate, certificates_in, revoked_in

_IGNORE_TIME = 0x200000  # X509_V_FLAG_NO_CHECK_TIME, for which `ssl` has no name
_WRONG_USAGE = 26  # X509_V_ERR_INVALID_PURPOSE
_ROUNDS_MAX = 4  # of a handshake


class Credentials:
    """One version of the files, which can be examined after they have been replaced.

    `paths` are those of an optional `ca`, a certificate and its key.
    """

    def __init__(self, paths: Sequence[str], contents: Mapping[str, bytes], holder: Holder) -> None:
        *ca, self.cert, self.key = paths
        self.contents = contents
        self.ca_pem = b"".join(contents[each] for each in ca)
        self.presenters: dict[Side, ssl.SSLContext] = {}
        with suppress(ConfigError):  # a subclass of TLSConfig may know the key's password
            for side in holder.sides:
                self.presenters[side] = presenting_context(self.cert, self.key, side is Side.SERVER)

    @property
    def chain(self) -> list[Certificate]:
        return certificates_in(self.contents[self.cert])

    @property
    def authorities(self) -> list[Certificate]:
        return certificates_in(self.ca_pem)


class _Peer(NamedTuple):
    """An imagined peer of this `side` of the holder. Unless it `uses_ca`, it trusts any issuer."""

    side: Side
    uses_ca: bool = False
    host: str = ""


def check_renewal(old: Credentials, new: Credentials, holder: Holder) -> None:
    """Raise ConfigError if peers that accept `old` would refuse `new`."""
    if not new.chain:
        return  # a subclass of TLSConfig has its certificate elsewhere
    renewal = _Renewal(old, new, holder)
    if problem := next(renewal.problems(), None):
        raise ConfigError(f"{new.cert} {problem}")


class _Renewal:
    def __init__(self, old: Credentials, new: Credentials, holder: Holder) -> None:
        self._old, self._new, self._holder = old, new, holder
        # If only `ca` has changed, the defects of the certificate must not hold that back.
        self._is_replaced = old.chain != new.chain
        # Nodes share their `ca`. Any other holder's may stop listing its own issuer.
        self._authorities = new.authorities + ([] if holder.node_id else old.authorities)

    def problems(self) -> Iterator[str]:
        if self._is_replaced:
            yield from self._validity_problems()
            yield from self._chain_problems()
        if self._old.presenters and self._new.presenters:
            yield from self._refusals()
            yield from self._name_problems()

    def _validity_problems(self) -> Iterator[str]:
        own, now = self._new.chain[0], datetime.now(UTC)
        if own.end < now:
            yield f"expired on {own.end:%Y-%m-%d %H:%M} UTC"
        if own.start > now:
            yield f"is not valid before {own.start:%Y-%m-%d %H:%M:%S} UTC"
        revoked = revoked_in(self._new.ca_pem)
        if any(each.serial in revoked for each in self._new.chain):
            yield "is revoked by a list in tls.ca"

    def _chain_problems(self) -> Iterator[str]:
        """Find a missing intermediate CA, even if the root that the peers trust is unknown."""
        own, *issuers = self._new.chain
        sent = {each.subject for each in self._old.chain[1:] if each.subject != each.issuer}
        if own.issuer in sent - {each.subject for each in issuers + self._authorities}:
            yield "lacks its chain. Append the certificate of the intermediate CA"

    def _refusals(self) -> Iterator[str]:
        for peer in self._peers():
            try:
                self._handshake(self._new, peer)
            except ssl.SSLError as error:
                if self._accepted(self._old, peer):
                    yield f"would be refused by peers: {_cause(error, peer)}"

    def _peers(self) -> Iterator[_Peer]:
        for side in self._holder.sides:
            yield _Peer(side)
        yield _Peer(self._holder.sides[0], uses_ca=True)
        for host in filter(None, self._holder.hosts or ()):
            yield _Peer(Side.SERVER, host=host)

    def _name_problems(self) -> Iterator[str]:
        peer, node_id = _Peer(self._holder.sides[0]), self._holder.node_id
        before, after = self._accepted(self._old, peer), self._accepted(self._new, peer)
        if before is None or after is None:
            return
        if node_id in before.peer_names() and node_id not in after.peer_names():
            names = ", ".join(map(repr, after.peer_names())) or "no name"
            yield f"must have the node id {node_id!r} as its name, got {names}"
        # Clients may use any host of the old certificate, but they use at least one.
        hosts = [] if self._holder.hosts is None else before.peer_hosts()
        peers = (peer._replace(host=host.replace("*", "any")) for host in hosts)
        if hosts and not any(self._accepted(self._new, each) for each in peers):
            yield f"is valid for none of the previous hosts: {', '.join(hosts):.200}"

    def _accepted(self, credentials: Credentials, peer: _Peer) -> PythonFilter | None:
        try:
            return self._handshake(credentials, peer)
        except ssl.SSLError:
            return None

    def _handshake(self, credentials: Credentials, peer: _Peer) -> PythonFilter:
        """Return the peer's end of a connection to the holder. Raises ssl.SSLError."""
        context = verifying_context(peer.side is Side.CLIENT, bool(peer.host))
        anchors = credentials.authorities if credentials is self._old else self._authorities
        for each in anchors if peer.uses_ca else anchors + credentials.chain:
            context.load_verify_locations(cadata=each.pem)
        if credentials is self._old and self._is_replaced:  # it may be replaced for having expired
            context.verify_flags |= _IGNORE_TIME
        presenter = credentials.presenters[peer.side]
        if peer.side is Side.SERVER:
            client = verifier = PythonFilter(context, peer.host)
            server = PythonFilter(presenter, None)
        else:
            load_certificate(context, self._new.cert, self._new.key)  # a server needs one
            client = PythonFilter(presenter, "")
            server = verifier = PythonFilter(context, None)
        for _ in range(_ROUNDS_MAX):
            client.decrypt(server.encrypt(b""))
            server.decrypt(client.encrypt(b""))
            if verifier.is_open() and verifier.established:
                return verifier
        raise ssl.SSLError("the handshake does not complete")


def _cause(error: ssl.SSLError, peer: _Peer) -> str:
    cause = getattr(error, "verify_message", None) or without_internals(str(error))
    remedy = "It needs an issuer in tls.ca, and its chain up to that issuer" if peer.uses_ca else ""
    if getattr(error, "verify_code", None) == _WRONG_USAGE:
        remedy = f"It needs the extended key usage {peer.side.value}"
    return ". ".join(filter(None, [cause.rstrip("."), remedy]))
