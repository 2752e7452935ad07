"""`velocity cluster init-certs`: creating and renewing certificates."""

import shutil
import socket
import ssl
import subprocess
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa

import velocity
from support.certificates import HOST, Authority
from support.waiting import DEADLINE
from velocity.py.monitoring.certificate import certificate_end
from velocity.py.tools.cli import main

pytestmark = pytest.mark.unsampled


def init_certs(directory, *arguments):
    return main(["cluster", "init-certs", str(directory), *arguments])


def strictly_verified(directory, name, ca=None):
    """Return the certificate as a client sees it with the default checks of `ssl`."""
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


def test_certificates_pass_strict_verification(tmp_path):
    assert init_certs(tmp_path, f"n1={HOST},db1.example") == 0
    certificate = strictly_verified(tmp_path, "n1")
    assert certificate["subject"] == ((("commonName", "n1"),),)
    assert certificate["subjectAltName"] == (("IP Address", HOST), ("DNS", "db1.example"))


@pytest.mark.slow
def test_renewal_keeps_the_key_and_the_hosts(tmp_path):
    tls = Authority(tmp_path, "n2").sign("n1", days=-1, dns_names=["db1.example", "$HOME#'x"])
    before, end = contents(tmp_path), certificate_end(tls.cert)
    assert init_certs(tmp_path, "--renew", "n1") == 0
    assert [name for name, now in contents(tmp_path).items() if now != before[name]] == ["n1.pem"]
    assert certificate_end(tls.cert) > end
    hosts = strictly_verified(tmp_path, "n1")["subjectAltName"]
    assert hosts[1:] == (("DNS", "db1.example"), ("DNS", "$HOME#'x"))
    assert init_certs(tmp_path, "--renew", f"n1={HOST}") == 0
    assert strictly_verified(tmp_path, "n1")["subjectAltName"] == (("IP Address", HOST),)


@pytest.mark.slow
def test_a_renewed_ca_and_its_predecessor_accept_the_same_certificates(tmp_path):
    made, other = tmp_path / "made", Authority(tmp_path / "other").directory / "ca.pem"
    ca = Authority(made, "n1").tls("n1").ca
    previous = shutil.copy(ca, tmp_path)
    ca.write_bytes(other.read_bytes() + ca.read_bytes())
    before = ca.read_bytes()
    assert init_certs(made, "--renew", "ca") == init_certs(made, f"n2={HOST}") == 0
    assert ca.read_bytes() != before and other.read_bytes() in ca.read_bytes()
    assert strictly_verified(made, "n1") and strictly_verified(made, "n2", previous)


@pytest.mark.slow
def test_a_failed_renewal_changes_nothing(tmp_path, capsys):
    Authority(tmp_path, "n1", "n2")
    shutil.copy(tmp_path / "n1.key", tmp_path / "n2.key")
    before = contents(tmp_path)
    for name, message in (("n3", "cannot read"), ("n2", "the key does not belong")):
        assert init_certs(tmp_path, "--renew", "n1", name) == 2
        assert message in capsys.readouterr().err
    assert contents(tmp_path) == before


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl makes the CA")
def test_a_ca_from_the_openssl_program_signs(tmp_path):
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


def profile(path):
    """Return the properties of a certificate that a renewal keeps."""
    found = x509.load_pem_x509_certificate(path.read_bytes())
    return found.subject, found.issuer, found.public_key(), list(found.extensions)


@pytest.mark.slow
def test_renewal_keeps_the_names_and_extensions(tmp_path):
    made = tmp_path / "-a $directory"
    assert init_certs(made, f"n_1={HOST},*.db.example,::1,fe80::1%eth0", "app") == 0
    before = {path: profile(path) for path in made.glob("*.pem")}
    assert init_certs(made, "--renew", "ca", "n_1", "app") == 0
    assert {path: profile(path) for path in before} == before and len(before) == 3
    assert strictly_verified(made, "n_1")


def write_foreign_ca(directory, key, key_id, encryption):
    """Write an expired CA with a name of several parts."""
    name, now = x509.Name.from_rfc4514_string("OU=Ops,O=Caf\u00e9,C=SE"), datetime.now(UTC)
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), 1, now - timedelta(days=2), now - timedelta(days=1)
    )
    if key_id:
        builder = builder.add_extension(x509.SubjectKeyIdentifier(key_id), critical=False)
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    (directory / "ca.pem").write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(pem))
    (directory / "ca.key").write_bytes(key.private_bytes(pem, form, encryption))
    return name


@pytest.mark.slow
@pytest.mark.parametrize("key_id", [b"custom", None])
def test_a_foreign_ca_keeps_its_name_and_key_id(key_id, tmp_path, capsys):
    key = rsa.generate_private_key(65537, 2048)
    name = write_foreign_ca(tmp_path, key, key_id, serialization.NoEncryption())
    assert init_certs(tmp_path, "n1") == 2 and "has expired" in capsys.readouterr().err
    assert init_certs(tmp_path, "--renew", "ca") == init_certs(tmp_path, f"n1={HOST}") == 0
    renewed = x509.load_pem_x509_certificate((tmp_path / "ca.pem").read_bytes())
    found = renewed.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    assert found.digest == (key_id or found.from_public_key(key.public_key()).digest)
    assert renewed.subject == name and strictly_verified(tmp_path, "n1")


def test_an_encrypted_key_is_rejected(tmp_path, capsys):
    encryption = serialization.BestAvailableEncryption(b"secret")
    write_foreign_ca(tmp_path, rsa.generate_private_key(65537, 2048), None, encryption)
    assert init_certs(tmp_path, "n1") == 2
    assert "unencrypted PEM key" in capsys.readouterr().err
