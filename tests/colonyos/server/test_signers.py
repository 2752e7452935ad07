"""The recovery of ids from signatures, and its cache."""

import pytest

from bench.colonyos.client import Identity
from support.python_calls import python_calls
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.protocol.keys import id_of_key
from velocity.py.colonyos.server.protocol.signatures import Signers, recover_id


def recoveries(signers, messages):
    def send():
        for caller, payload in messages:
            assert signers.recover_id(payload, caller.sign(payload)) == caller.id

    return python_calls(send).count("id_of_signer")


def test_other_messages_do_not_evict_polls():
    signers, user = Signers(10), Identity()
    polls = [(Identity(), b"poll") for _ in range(10)]
    assert recoveries(signers, polls * 2) == 10
    assert recoveries(signers, [(user, b"%d" % n) for n in range(30)] * 2) == 60
    assert recoveries(signers, polls) == 0
    assert recoveries(signers, [(user, b"poll")] * 2 + polls) == 2  # the oldest was evicted


def test_a_cached_signature_is_valid_only_for_its_payload():
    caller = Identity()
    signature = caller.sign(b"one")
    for _ in range(3):
        assert recover_id(b"one", signature) == caller.id == id_of_key(bytes.fromhex(caller.key))
        assert recover_id(b"two", signature) != caller.id


@pytest.mark.parametrize(("r", "s"), [(0, 1), (1, 0), (5, 1), (2**256 - 1, 1), (1, 2**255)])
def test_an_invalid_signature_is_denied_each_time(r, s):
    for _ in range(2):
        with pytest.raises(RequestError, match="Access denied"):
            recover_id(b"", f"{r:064x}{s:064x}00")
