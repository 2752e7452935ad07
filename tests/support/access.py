"""Grants for tests. The token of each is its name."""

import hashlib

from velocity import Grant, TLSConfig
from velocity.py.tools.cli import main

ROLES = ("read-only", "read-write", "admin")


def hashed(token):
    return f"sha256:{hashlib.sha256(token.encode()).hexdigest()}"


GRANTS = [
    *(Grant(role, token_hashes=[hashed(role)]) for role in ROLES),
    *(
        Grant(role, token_hashes=[hashed(f"{role} jobs")], collections=["jobs", "secrets2"])
        for role in ROLES
    ),
    Grant("read-only", token_hashes=[hashed("reporter")], collections=["jobs"]),
    Grant("read-write", token_hashes=[hashed("reporter")], collections=["reports"]),
]


def issue_certificates(directory, *names):
    """Create certificates for the loopback address, and return their TLSConfig by name."""
    arguments = [f"{name}=127.0.0.1" for name in names]
    assert main(["cluster", "init-certs", str(directory), *arguments]) == 0
    return {
        name: TLSConfig(directory / "ca.pem", directory / f"{name}.pem", directory / f"{name}.key")
        for name in names
    }
