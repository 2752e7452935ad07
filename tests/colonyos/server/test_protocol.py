"""Envelopes, signatures and the JSON inside them."""

import json
import random

import pytest

from bench.colonyos.client import Identity
from support.colonyos.envelopes import post, signed
from support.colonyos.sites import COLONY, memory_site, spec
from velocity import SchemaError
from velocity.py.colonyos.server.protocol.decoding import NESTING_MAX, decode_object
from velocity.py.colonyos.server.protocol.signatures import recover_id

ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141  # of secp256k1


@pytest.fixture(scope="module")
def site():
    with memory_site() as site:
        site.client = site.connect()
        yield site


@pytest.fixture
def valid(site):
    envelope = json.loads(site.user.envelope("getcolony", colonyname=COLONY))
    assert post(site.client, envelope)[0] == 200
    return envelope


def error_of(site, body):
    status, error = post(site.client, body)
    assert status != 200
    return status, error["message"]


def submission(site, field, text):
    """Return a request with JSON text in one field of the specification."""
    message = json.dumps({"msgtype": "submitfuncspecmsg", "spec": spec(**{field: "?"})})
    return signed(site.user, "submitfuncspec", message.encode().replace(b'"?"', text))


def test_a_signature_of_the_colonyos_sdk_yields_its_id():
    signature = (
        "056ee599fd287ee5c89eaa860d4a54da5d3ca7522976b3fd63bfa42d09aa4570"
        "4b2cda00f5d1ed71803b69d1c326388fe2b658356d0d78f6c42c22123a2ca5e100"
    )
    id = "84db36613629e29deea0adb15ab6548fc9062ebd7b02c669fb4f3cd5aad5536d"
    assert recover_id(b"eyJtc2d0eXBlIjoiZ2V0Y29sb25pZXNtc2cifQ==", signature) == id
    assert Identity("01" * 32).id == id


FORGERIES = {
    "high s": lambda r, s, v: f"{r}{ORDER - int(s, 16):064x}0{1 - int(v)}",
    "other recovery id": lambda r, s, v: f"{r}{s}0{1 - int(v)}",
    "recovery id 27": lambda r, s, v: f"{r}{s}{27 + int(v):02x}",
    "zero r": lambda r, s, v: f"{0:064}{s}{v}",
    "zero s": lambda r, s, v: f"{r}{0:064}{v}",
    "r beyond the order": lambda r, s, v: f"{'f' * 64}{s}{v}",
    "r not on the curve": lambda r, s, v: f"{5:064}{s}{v}",
    "short": lambda r, s, v: r + s,
    "line feed": lambda r, s, v: f"{r}{s}{v}\n",
    "not hexadecimal": lambda r, s, v: f"{'é' * 64}{s}{v}",
}


@pytest.mark.parametrize("forgery", FORGERIES)
def test_a_changed_signature_is_denied(site, valid, forgery):
    old = valid["signature"]
    new = FORGERIES[forgery](old[:64], old[64:128], old[128:])
    status, message = error_of(site, {**valid, "signature": new})
    assert (status, message[:13]) == (403, "Access denied")


def test_a_tampered_payload_is_denied(site, valid):
    other = json.loads(site.user.envelope("getcolony", colonyname=COLONY, unknown=1))
    assert post(site.client, other)[0] == 200
    assert error_of(site, {**valid, "payload": other["payload"]})[0] == 403


def test_a_signed_message_cannot_be_sent_as_another_type(site):
    reading = json.loads(site.owner.envelope("getuser", colonyname=COLONY, name="user"))
    answer = error_of(site, {**reading, "payloadtype": "removeusermsg"})
    assert answer == (400, "msgtype must be 'removeusermsg', got 'getusermsg'")
    assert site.adapter.get_user_by_name(COLONY, "user")


def test_an_unknown_type_is_denied(site):
    assert error_of(site, site.user.envelope("unknown"))[0] == 403


@pytest.mark.parametrize(
    "text",
    [b"", b"null", b"[]", b"1", b"{", b"{}{}", b"\xff", b"[" * 50_000],
    ids=lambda text: repr(text[:4]),
)
def test_the_envelope_and_the_payload_must_be_json_objects(site, text):
    assert error_of(site, text)[0] == 400
    assert error_of(site, signed(site.user, "getcolony", text))[0] == 400


@pytest.mark.parametrize("payload", ["e30", "e3-_", "é", "\ud800"], ids=ascii)
def test_the_payload_must_be_base64(site, valid, payload):
    assert error_of(site, {**valid, "payload": payload}) == (400, "payload must be standard base64")


def test_nesting_is_limited(site):
    def nested(levels):  # the message and the specification are two more
        return submission(site, "args", b"[" * (levels - 2) + b"]" * (levels - 2))

    assert post(site.client, nested(NESTING_MAX))[0] == 200
    for levels in (NESTING_MAX + 1, 50_000):
        answer = error_of(site, nested(levels))
        assert answer == (400, "the payload must not be nested more than 100 levels deep")


@pytest.mark.parametrize("seed", range(20))
def test_brackets_and_quotes_in_strings_are_not_nesting(seed):
    draw = random.Random(seed)

    def text():
        return "".join(draw.choices('[]{}"\\a', k=draw.randrange(5)))

    value = []
    for _ in range(NESTING_MAX - 2):
        value = draw.choice([[text(), value, text()], {text(): value}])
    assert decode_object(json.dumps({"k": value}).encode(), "it") == {"k": value}
    with pytest.raises(SchemaError, match="nested"):
        decode_object(json.dumps({"k": [value]}).encode(), "it")


@pytest.mark.parametrize(
    "number",
    [b"NaN", b"Infinity", b"-Infinity", b"1e309", b"9" * 309, b"9" * 5000],
    ids=lambda text: f"{text[:9]} {len(text)}",
)
def test_numbers_must_be_finite_in_64_bits(site, number):
    status, message = error_of(site, submission(site, "args", b"[%b]" % number))
    assert status == 400
    assert message.endswith("is not a finite 64-bit number")


def test_an_integer_beyond_64_bits_is_a_float(site):
    numbers = [2**63 - 1, -(2**63), 2**63, -(2**63) - 1, 10**308]
    _, process = post(site.client, submission(site, "args", json.dumps(numbers).encode()))
    assert process["spec"]["args"] == [2**63 - 1, -(2**63), 2.0**63, -(2.0**63), 1e308]
    answer = error_of(site, submission(site, "maxretries", b"%d" % 2**63))
    assert answer == (400, "FunctionSpec.maxretries must be an integer, got float")


def test_lone_surrogates_are_replaced(site):
    text = rb'["\ud800", "\uDC00\ud83d\ude00", "\\ud800", {"\udfff": 1}]'
    _, process = post(site.client, submission(site, "args", text))
    assert process["spec"]["args"] == ["\ufffd", "\ufffd😀", "\\ud800", {"\ufffd": 1}]


def test_surrogates_are_decoded_as_in_utf_16():
    rng = random.Random(1)
    pieces = ["\\", "u", "d800", '"', "\ud800", "\udbff", "\udc00", "\udfff", "\ud7ff", "\ue000"]
    for _ in range(2000):
        text = "".join(rng.choices(pieces, k=rng.randrange(7)))
        expected = text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")
        assert decode_object(json.dumps({"k": text}).encode(), "it") == {"k": expected}
