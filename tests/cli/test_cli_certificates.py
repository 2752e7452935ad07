"""`velocity cluster init-certs`: creating and renewing certificates."""

from __future__ import annotations

import shutil
import socket
import ssl
import subprocess

import pytest

import velocity
from support.certificates import HOST, Authority
from support.waiting import DEADLINE
from velocity.py.cli import main
from velocity.py.monitoring.certificate import certificate_end

pytestmark = pytest.mark.unsampled


def init_certs(directory, *arguments):
    return main(["cluster", "init-certs", str(directory), *arguments])


def strictly_verified(directory, name, ca=None):
    """Return the certificate as a client sees it with the default checks of Python 3.13."""
    tls = Authority(directory).tls(name)
    context = ssl.create_default_context(cafile=ca or tls.ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_cert_chain(tls.cert, tls.key)
    with velocity.open() as db, velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        port = int(server.addresses[0].rpartition(":")[2])
        with (
            socket.create_connection((HOST, port), timeout=DEADLINE) as plain,
            context.wrap_socket(plain, server_hostname=HOST) as secured,
        ):
            return secured.getpeercert()


def contents(directory):
    return {each.name: each.read_bytes() for each in directory.iterdir()}


def test_certificates_pass_strict_verification_and_need_no_program(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", "")
    assert init_certs(tmp_path, f"n1={HOST},db1.example") == 0
    certificate = strictly_verified(tmp_path, "n1")
    assert certificate["subject"] == ((("commonName", "n1"),),)
    assert certificate["subjectAltName"] == (("IP Address", HOST), ("DNS", "db1.example"))


def test_renewal_keeps_the_key_and_the_hosts(tmp_path):
    tls = Authority(tmp_path, "n2").sign("n1", days=-1, dns_names=["db1.example"])
    before, end = contents(tmp_path), certificate_end(tls.cert)
    assert init_certs(tmp_path, "--renew", "n1") == 0
    assert [name for name, now in contents(tmp_path).items() if now != before[name]] == ["n1.pem"]
    assert certificate_end(tls.cert) > end
    assert ("DNS", "db1.example") in strictly_verified(tmp_path, "n1")["subjectAltName"]
    assert init_certs(tmp_path, "--renew", f"n1={HOST}") == 0
    assert strictly_verified(tmp_path, "n1")["subjectAltName"] == (("IP Address", HOST),)


def test_a_renewed_ca_and_its_predecessor_accept_the_same_certificates(tmp_path):
    made, other = tmp_path / "made", Authority(tmp_path / "other").directory / "ca.pem"
    ca = Authority(made, "n1").tls("n1").ca
    previous = shutil.copy(ca, tmp_path)
    ca.write_bytes(other.read_bytes() + ca.read_bytes())
    before = ca.read_bytes()
    assert init_certs(made, "--renew", "ca") == init_certs(made, f"n2={HOST}") == 0
    assert ca.read_bytes() != before and other.read_bytes() in ca.read_bytes()
    assert strictly_verified(made, "n1") and strictly_verified(made, "n2", previous)


def test_a_failed_renewal_changes_nothing(tmp_path, capsys):
    Authority(tmp_path, "n1", "n2")
    shutil.copy(tmp_path / "n1.key", tmp_path / "n2.key")
    before = contents(tmp_path)
    for name, message in (("n3", "cannot read"), ("n2", "the key does not belong")):
        assert init_certs(tmp_path, "--renew", "n1", name) == 2
        assert message in capsys.readouterr().err
    assert contents(tmp_path) == before


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl makes the CA")
def test_a_ca_of_the_previous_release_still_signs(tmp_path):
    (tmp_path / "settings").write_text(
        "[req]\ndistinguished_name = name\n[name]\n[ca]\nbasicConstraints = critical, CA:TRUE\n"
        "keyUsage = critical, keyCertSign, cRLSign\nsubjectKeyIdentifier = hash\n"
    )
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -pkeyopt "
        "ec_param_enc:named_curve -nodes -keyout ca.key -out ca.pem -days 3650 -config settings "
        "-extensions ca -subj"
    )
    subprocess.run(
        [*command.split(), "/CN=VelocityDB cluster"],
        cwd=tmp_path,
        check=True,
        capture_output=True,
        timeout=DEADLINE,
    )
    assert init_certs(tmp_path, f"n1={HOST}") == 0
    assert strictly_verified(tmp_path, "n1")
