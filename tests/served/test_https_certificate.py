"""The certificate of the web console and the ColonyOS API: its files, and its session tickets."""

import ssl
from contextlib import suppress

import pytest

from support.access import issue_certificates
from velocity import ConfigError
from velocity.py.tls.certificates import HTTPSCertificate

serialization = pytest.importorskip("cryptography.hazmat.primitives.serialization")


def test_errors_name_the_file_and_the_problem(tmp_path, monkeypatch):
    issue_certificates(tmp_path, "a", "b")
    monkeypatch.chdir(tmp_path)
    key = serialization.load_pem_private_key((tmp_path / "a.key").read_bytes(), None)
    form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    encrypted = key.private_bytes(*form, serialization.BestAvailableEncryption(b"secret"))
    (tmp_path / "encrypted.key").write_bytes(encrypted)
    for files, message in {
        ("absent.pem", "a.key"): "cannot read absent.pem",
        ("a.pem", "absent.key"): "cannot read absent.key",
        ("a.pem", "b.key"): "b.key is not the private key of a.pem",
        ("a.key", "a.pem"): "a.pem is not a PEM private key, or a.key is not a PEM certificate",
        ("a.pem", "encrypted.key"): "encrypted.key is encrypted",
    }.items():
        with pytest.raises(ConfigError, match=f"^API: {message}"):
            HTTPSCertificate(*files, "API")


def test_files_may_have_a_byte_order_mark_and_crlf(tmp_path):
    tls = issue_certificates(tmp_path, "a")["a"]
    for path in (tls.cert, tls.key):
        path.write_bytes(path.read_text().replace("\n", "\r\n").encode("utf-8-sig"))
    HTTPSCertificate(str(tls.cert), str(tls.key), "API")


def test_a_handshake_ends_with_one_session_ticket(tmp_path):
    """Each ticket is a record. Reading the client's `session` instead would leak it in CPython."""
    tls = issue_certificates(tmp_path, "a")["a"]
    context = HTTPSCertificate(str(tls.cert), str(tls.key), "API").context()
    trust = ssl.create_default_context(cafile=tls.ca)
    trust.check_hostname = False
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    server = context.wrap_bio(to_server, to_client, server_side=True)
    client = trust.wrap_bio(to_client, to_server)
    for end in (client, server) * 3:  # the server may request another key share
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    assert server.version() == "TLSv1.3"
    header, rest = to_client.read(5), to_client.read()
    assert 0 < int.from_bytes(header[3:], "big") == len(rest)
