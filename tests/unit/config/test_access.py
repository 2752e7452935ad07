"""The `access` setting."""

import dataclasses

import pytest

from support.access import hashed
from velocity import ClusterConfig, Config, ConfigError, Grant, TLSConfig
from velocity.py.config.access import may_be_node

SOMEONE = {"certificates": ["a"]}


@pytest.mark.parametrize(
    ("access", "message"),
    [
        ({"role": "admin"}, r"access must be a list of grants, got dict.*\[\[access\]\]"),
        ([], "access must have at least one grant"),
        (["hunter2"], r"access\[0\]: a grant must be a Grant or a dict, got str"),
        ([SOMEONE], "missing required setting 'role'"),
        ([{**SOMEONE, "role": "readonly"}], "role must be one of .* Did you mean 'read-only'"),
        ([{**SOMEONE, "role": ["admin"]}], "role must be one of"),
        ([{"role": "admin"}], "requires certificates or token_hashes"),
        ([{"role": "admin", "certificate": "a"}], "Did you mean 'certificates'"),
        ([{"role": "admin", "certificates": "a"}], "must be a list of strings, got str"),
        ([{"role": "admin", "certificates": [""]}], "non-empty string, got an empty string"),
        ([{"role": "admin", "token": "hunter2"}], "must be given as token_hashes"),
        ([{"role": "admin", "token_hashes": ["hunter2"]}], "must be 'sha256:' and 64"),
        ([{**SOMEONE, "role": "admin", "collections": []}], "collections must not be empty"),
        ([{**SOMEONE, "role": "admin", "collections": [1]}], "non-empty string, got int"),
    ],
)
def test_invalid_grants_are_rejected_without_showing_a_token(access, message):
    with pytest.raises(ConfigError, match=message) as raised:
        Config(access=access)
    assert "hunter2" not in str(raised.value)


def test_grants_survive_copying_and_hide_their_hashes():
    config = Config(access=[{"role": "admin", "token_hashes": [hashed("a")]}])
    assert config.access == (Grant("admin", token_hashes=(hashed("a"),)),)
    assert dataclasses.replace(config) == config == Config.from_dict(dataclasses.asdict(config))
    assert hashed("a") not in repr(config)


def test_only_a_star_is_special_in_a_certificate_name():
    grants = [Grant("admin", ["db-*.example", "n[1]"])]
    names = ["db-0.example", "n[1]", "db-0-example", "db-0.example.org", "my-db-0.example", "n1"]
    assert [name for name in names if may_be_node(grants, [name])] == names[:2]


def test_a_cluster_requires_tls_and_grants_for_its_nodes(tmp_path):
    plain = ClusterConfig("n1", "127.0.0.1:7001", {"n2": "127.0.0.1:7002"})
    secure = dataclasses.replace(plain, tls=TLSConfig("ca", "cert", "key"))
    with pytest.raises(ConfigError, match="access on a cluster node requires TLS"):
        Config(tmp_path, cluster=plain, access=[Grant("admin", ["n*"])])
    for too_little in (Grant("read-write", ["n2"]), Grant("admin", ["n2"], collections=["a"])):
        with pytest.raises(ConfigError, match=r"certificates = \['n2'\]"):
            Config(tmp_path, cluster=secure, access=[Grant("admin", ["n1"]), too_little])
