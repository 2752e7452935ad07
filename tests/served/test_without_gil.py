"""TLS, limited roles and the handshake of a shared directory while the owner holds the GIL."""

from contextlib import contextmanager

import pytest

import velocity
from support.access import hashed
from support.certificates import Authority
from support.cluster.clusters import free_ports
from support.core_calls import READS, WRITES, prepare
from support.processes.owner import Owner
from support.serving import Caller
from support.waiting import DEADLINE

pytestmark = [pytest.mark.slow, pytest.mark.unsampled]

HOLD = """
import ctypes, sys
sys.setswitchinterval(3600)
libc = ctypes.PyDLL(None)
libc.write(1, b"done\\n", 5)
libc.read(0, ctypes.create_string_buffer(3), 3)
"""


@contextmanager
def holding_gil(owner):
    owner.do(HOLD)
    try:
        yield
    finally:
        owner.do("")


def test_a_limited_role_over_tls(tmp_path):
    tls, address = Authority(tmp_path / "tls", "n1").tls("n1"), f"127.0.0.1:{free_ports(1)[0]}"
    with Owner(tmp_path / "unused") as owner:
        owner.do(f"""
from support.core_calls import fill
fill(db)
names, hashes = db.list_collections(), [{hashed("app")!r}]
db = velocity.open(access=[velocity.Grant("read-write", token_hashes=hashes, collections=names)])
fill(db)
velocity.serve(db, {address!r}, tls=velocity.TLSConfig(*{tls._paths()}))
""")
        with velocity.connect(address, tls=tls, token="app", timeout=DEADLINE) as db:
            prepare(db)
            with db.lock("other"):
                pass
            for name in db.list_collections():
                db[name].get("absent")  # the first use of a handle resolves its name in Python
            with holding_gil(owner):
                for name, call in (READS | WRITES).items():
                    assert call(db), name


def test_a_shared_directory_accepts_connections(tmp_path):
    with Owner(tmp_path, share=True) as owner:
        owner.do("db.create_collection('users')")
        with velocity.open(tmp_path, share=True, timeout=DEADLINE) as db:
            users = db["users"]
            with holding_gil(owner):
                for version in (1, 2, 3):
                    with Caller(f"unix:{tmp_path}/velocity.sock", users) as caller:
                        assert caller.put("a", {}) == version
                velocity.open(tmp_path, share=True, timeout=DEADLINE).close()
            assert users.count() == 1
