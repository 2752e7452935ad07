"""Certificates and their CA are replaced under load, without a restart."""

import shutil
import signal
import socket
import ssl

import pytest

import velocity
from support.cluster.deployment import Deployment, retried, tls_flags
from support.cluster.load import under_load
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

NAMES = "n1", "n2", "n3", "app"


def files_of(directory, name):
    return velocity.TLSConfig(*(directory / f for f in ("ca.pem", f"{name}.pem", f"{name}.key")))


def install(directory, name, file, *sources):
    """Atomically replace a file on the machine `name` with the concatenation of the sources."""
    staged = directory / f"{name}.tls" / "staged"
    staged.parent.mkdir(exist_ok=True)
    staged.write_bytes(b"".join((directory / each / file).read_bytes() for each in sources))
    staged.replace(staged.with_name(file))


def check_served_certificates(nodes, source):
    context = nodes.tls.for_client()
    for name, address in nodes.addresses.items():
        host, port = address.split(":")
        with (
            socket.create_connection((host, int(port)), DEADLINE) as connection,
            context.wrap_socket(connection, server_hostname=host) as secured,
        ):
            expected = (nodes.directory / source / f"{name}.pem").read_text()
            assert secured.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(expected)


@pytest.mark.parametrize("sighup", [False, True], ids=["file-change", "sighup"])
def test_rotation_under_load_loses_nothing(tmp_path, sighup):
    def distribute(files, *sources):
        for name in NAMES:
            for file in files:
                install(tmp_path, name, file.format(name), *sources)
            if sighup and name in nodes.processes:
                nodes.processes[name].send_signal(signal.SIGHUP)

    with Deployment(tmp_path) as nodes:
        for source in "old", "new":
            hosts = [f"{name}=127.0.0.1" for name in nodes.addresses]
            assert nodes.run("init-certs", source, *hosts, "app").returncode == 0
        distribute(["ca.pem", "{}.pem", "{}.key"], "old")
        for name in nodes.addresses:
            nodes.flags[name] = tls_flags(files_of(tmp_path / f"{name}.tls", name))
        nodes.tls = files_of(tmp_path / "app.tls", "app")
        nodes.start()
        with under_load(nodes) as wait_for_progress:
            assert nodes.run("init-certs", "old", "--renew", *NAMES).returncode == 0
            for files, sources, served in (
                (["{}.pem"], ["old"], "old"),
                (["ca.pem"], ["old", "new"], "old"),
                (["{}.pem", "{}.key"], ["new"], "new"),
                (["ca.pem"], ["new"], "new"),
            ):
                distribute(files, *sources)
                wait_for_progress()
                check_served_certificates(nodes, served)

        shutil.copy(tmp_path / "new/ca.pem", tmp_path / "old")
        for address in nodes.addresses.values():
            with pytest.raises(velocity.UnavailableError, match="certificate"):
                velocity.connect(address, tls=files_of(tmp_path / "old", "app"), timeout=DEADLINE)

        # Established connections outlive a rotation. A restart makes the others connect again.
        nodes.stop("n2")
        nodes.start("n2")
        with nodes.connect("n2") as db:
            retried(lambda: db["put"].put("after", {}))
        nodes.wait_until_replicas_agree()
