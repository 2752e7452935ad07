"""HTTPS as pycolonies uses it: a new connection and a full handshake for each request."""

import ssl
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any, NamedTuple

from bench.colonyos.client import Client
from bench.harness.timing import WrongAnswerError


class Certificate(NamedTuple):
    """The files that both servers use."""

    ca: Path
    cert: Path
    key: Path

    @classmethod
    def in_directory(cls, directory: Path) -> Certificate:
        """Return the files that `velocity cluster init-certs` creates for the name `api`."""
        return cls(directory / "ca.pem", directory / "api.pem", directory / "api.key")


class ReconnectingClient(Client):
    """Closes its connection after each reply. `http.client` never resumes a TLS session."""

    def __init__(self, address: str, certificate: Certificate, timeout: float) -> None:
        context = ssl.create_default_context(cafile=certificate.ca)
        context.set_alpn_protocols(["http/1.1"])
        super().__init__(HTTPSConnection(address, timeout=timeout, context=context))
        self._expected = ssl.PEM_cert_to_DER_cert(certificate.cert.read_text())

    def send(self, body: bytes) -> None:
        """Raises WrongAnswerError for another certificate, whose key could be cheaper to use."""
        self.connection.connect()
        if self.connection.sock.getpeercert(binary_form=True) != self._expected:
            raise WrongAnswerError("both servers must present the same certificate")
        super().send(body)

    def receive(self) -> Any:
        try:
            return super().receive()
        finally:
            self.close()
