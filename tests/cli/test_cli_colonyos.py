"""The settings of `velocity colonyos serve`, and the errors that stop it before it serves."""

import os
import socket
import sys
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.tools.cli import main
from velocity.py.tools.cli.colonyos.serving import PACKAGES
from velocity.py.tools.cli.colonyos.variables import read_certificate, read_settings
from velocity.py.tools.cli.program import make_parser

pytest.importorskip("uvloop")

PARSER = make_parser()


@pytest.fixture(autouse=True)
def export(monkeypatch, tmp_path):
    """A function that sets variables. All but TZ get the prefix COLONIES_."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TZ", "UTC")
    for name in [name for name in os.environ if name.startswith("COLONIES_")]:
        monkeypatch.delenv(name)

    def export(assignments):
        for name, _, value in (each.partition("=") for each in assignments.split()):
            monkeypatch.setenv(name if name == "TZ" else f"COLONIES_{name}", value)

    return export


def options_of(flags=""):
    return PARSER.parse_args(["colonyos", "serve", *flags.split()])


@pytest.mark.parametrize(
    ("variables", "flags", "expected"),
    [
        ("SERVER_HOST=colonies.example DB_HOST=db SERVER_PORT= TLS=false", "", {}),
        ("SERVER_PORT=1", "", {"port": 1}),
        ("SERVER_PORT=1 SERVER_HTTP_PORT=2", "", {"port": 2}),
        (
            "SERVER_HTTP_PORT=x SERVER_HTTP_HOST=a",
            "--port 0 --host [::1]",
            {"port": 0, "host": "::1"},
        ),
        ("SERVER_HTTP_HOST=0.0.0.0", "", {"host": "0.0.0.0"}),
        ("CRON_CHECKER_PERIOD=250", "", {"cron_period": 0.25}),
        ("GENERATOR_CHECKER_PERIOD=2000", "", {"generator_period": 2}),
        ("CLEANUP_INTERVAL=5", "", {"cleanup_period": 5}),
        ("STALE_EXECUTOR_DURATION=7", "", {"stale_executor_age": 7}),
        ("RETENTION=false RETENTION_POLICY=200", "", {}),
        ("RETENTION=true RETENTION_POLICY=200", "", {"retention": 200}),
        ("RETENTION_UNSUCCESSFUL=true", "", {"retention_unsuccessful": True}),
        (
            "RETENTION=true RETENTION_POLICY=9",
            "--retention-unsuccessful",
            {"retention": 9, "retention_unsuccessful": True},
        ),
        ("ALLOW_EXECUTOR_REREGISTER=T", "", {"allow_reregistration": True}),
        ("VERBOSE=true", "", {"verbose": True}),
        ("VERBOSE=false", "--verbose", {"verbose": True}),
        ("TZ=", "", {"zone": UTC}),
    ],
)
def test_flags_override_variables(export, variables, flags, expected):
    export(variables)
    assert read_settings(options_of(flags), False) == replace(ServerSettings(), **expected)


@pytest.mark.parametrize("prefix", ["", ":"])
def test_the_zone_has_daylight_saving_time(export, prefix):
    export(f"TZ={prefix}Europe/Stockholm")
    zone = read_settings(options_of(), False).zone
    offsets = [zone.utcoffset(datetime(2025, month, 1)) for month in (1, 7)]
    assert offsets == [timedelta(hours=1), timedelta(hours=2)]


@pytest.mark.parametrize(
    ("variables", "flags", "expected"),
    [
        ("", "", None),
        ("TLSCERT=c TLSKEY=k", "", ("c", "k")),
        ("TLS=true SERVER_HTTP_TLS_CERT=c SERVER_HTTP_TLS_KEY=k", "", ("c", "k")),
        ("TLS=false TLSCERT=c TLSKEY=k", "", None),
        ("TLS=false TLSCERT=c TLSKEY=k", "--api-tls-cert flag", ("flag", "k")),
    ],
)
def test_the_certificate_of_the_api(export, variables, flags, expected):
    export(variables)
    assert read_certificate(options_of(flags)) == expected


@pytest.fixture
def busy_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener.getsockname()[1]


def failure_of(capsys, *flags, code=2):
    assert main(["colonyos", "serve", *map(str, flags)]) == code
    output, errors = capsys.readouterr()
    assert output == "" and errors.count("\n") == 1, errors
    return errors


@pytest.mark.parametrize(
    ("variables", "flags", "message"),
    [
        ("SERVER_ID=abc", "", "COLONIES_SERVER_ID must be 64 hexadecimal digits"),
        ("SERVER_HTTP_HOST=h:1", "", "COLONIES_SERVER_HTTP_HOST must be a host without a port"),
        ("CRON_CHECKER_PERIOD=0", "", "COLONIES_CRON_CHECKER_PERIOD must be a number of milli"),
        ("CLEANUP_INTERVAL=1m", "", "COLONIES_CLEANUP_INTERVAL must be a number of seconds"),
        ("", "--retention-unsuccessful", "requires COLONIES_RETENTION=true"),
        ("RETENTION=true", "", "requires COLONIES_RETENTION_POLICY"),
        ("VERBOSE=maybe", "", "COLONIES_VERBOSE must be true or false, got 'maybe'"),
        ("TZ=Mars/Olympus", "", "TZ must be a time zone"),
        ("TZ=Europe", "", "TZ must be a time zone"),
        ("TZ=../x", "", "TZ must be a time zone"),
        ("TLS=true", "", "COLONIES_TLS=true requires COLONIES_TLSCERT"),
        ("TLSCERT=c", "", "the certificate has no key"),
        ("TLSCERT=absent.pem TLSKEY=absent.key", "", "cannot read absent.pem: No such file"),
        ("TLS=false", "--host 0.0.0.0", "0.0.0.0 is not a loopback address and requires TLS"),
        ("", "--tls-cert c --tls-key k", "pass --api-tls-cert and --api-tls-key"),
        ("", "--peer n2=127.0.0.1:1", "require --node-id"),
        ("", "-d :memory:", "requires a data directory"),
    ],
)
def test_a_bad_setting_creates_nothing(export, capsys, busy_port, variables, flags, message):
    export(variables)
    assert message in failure_of(capsys, "-d", "data", "--port", busy_port, *flags.split())
    assert os.listdir() == []


def test_a_port_in_use_creates_nothing(export, capsys, busy_port):
    export(f"SERVER_PORT={busy_port}")
    assert f"cannot listen on 127.0.0.1:{busy_port}: " in failure_of(capsys, "-d", "data", code=1)
    assert os.listdir() == []


@pytest.mark.parametrize("package", PACKAGES)
def test_a_missing_extra_is_named(capsys, monkeypatch, busy_port, package):
    monkeypatch.setitem(sys.modules, package, None)
    message = failure_of(capsys, "-d", "data", "--port", busy_port)
    assert package in message and 'pip install ".[colonyos]"' in message
