"""The error for a misspelt setting or value suggests the nearest valid one."""

from dataclasses import fields

import pytest

from velocity import Config, ConfigError

SETTINGS = ", ".join(field.name for field in fields(Config))
NODE = {"node_id": "n1", "listen": "127.0.0.1:7101"}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"cache_siz": 5}, "unknown setting 'cache_siz'. Did you mean 'cache_size'?"),
        ({"zzz": 5}, f"unknown setting 'zzz': expected one of {SETTINGS}"),
        (
            {"storage_mode": "memory_first"},
            "invalid storage_mode 'memory_first': expected one of 'memory-only', 'memory-first', "
            "'hybrid', 'persistent'. Did you mean 'memory-first'?",
        ),
        (
            {"default_consistency": "STRONG"},
            "invalid default_consistency 'STRONG': expected one of 'local', 'eventual', 'quorum', "
            "'strong'. Did you mean 'strong'?",
        ),
        (
            {"default_consistency": 3},
            "invalid default_consistency 3: expected one of 'local', 'eventual', 'quorum', 'strong'",
        ),
        (
            {"cluster": {**NODE, "peer": {}}},
            "cluster: unknown setting 'peer'. Did you mean 'peers'?",
        ),
        ({"cluster": {**NODE, 5: 1}}, "cluster: unknown setting 5"),
        ({"cluster": {"node_id": "n1"}}, "cluster: missing required setting 'listen'"),
        (
            {"cluster": {**NODE, "tls": {"certs": "a.pem"}}},
            "cluster: unknown TLS setting 'certs'. Did you mean 'cert'?",
        ),
        (
            {"cluster": {**NODE, "tls": {"ca": "ca.pem", "cert": "a.pem"}}},
            "cluster: missing required TLS setting 'key'",
        ),
    ],
)
def test_message(settings, message):
    with pytest.raises(ConfigError) as caught:
        Config("data", **settings)
    assert str(caught.value) == message
