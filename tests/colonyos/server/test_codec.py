"""Requests and replies are decoded and encoded as the standard library does it."""

import json
import math
import random
from datetime import UTC

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from support.colonyos.envelopes import post, signed
from support.colonyos.json_cases import TYPES, objects
from support.colonyos.sites import COLONY, TYPE
from velocity import SchemaError
from velocity.py.colonyos import Allocations, FunctionSpec
from velocity.py.colonyos.server.protocol.decoding import decode_object
from velocity.py.colonyos.server.protocol.encoding import encode_result
from velocity.py.colonyos.server.protocol.envelope import Envelope, read_envelope
from velocity.py.colonyos.server.protocol.fields import read_fields

VALUES = [
    *(b"%d" % (edge + step) for edge in (2**63, -(2**63), 2**64) for step in (-1, 0)),
    *b"0 -0 -0.0 1E2 1e308 1e309 5e-324 1e-999 NaN -Infinity true null [] {}".split(),
    *rb'"" "\ud800" "\uDC00" "\ud83d\ude00" "\\ud800" "\u0000\/"'.split(),
    '"é😀"'.encode(),
    b"9" * 400,
]
NOISE = [b"", b"\xed\xa0\x80", *(bytes([each]) for each in b'"\\[]{},:.-+eP09 \n\f\0\x7f\xff')]


def some_value(rng):
    if rng.random() < 0.3:
        return b"%d.%de%d" % (rng.getrandbits(9), rng.getrandbits(55), rng.randint(-330, 310))
    return rng.choice(VALUES)


def mutated(rng, text):
    for _ in range(rng.randrange(3)):
        at = rng.randint(0, len(text))
        text = text[:at] + rng.choice(NOISE) + text[at + rng.randrange(2) :]
    return text


def as_in_go(value):
    if type(value) is str:
        return value.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    if type(value) is list:
        return list(map(as_in_go, value))
    if type(value) is dict:
        return {as_in_go(key): as_in_go(each) for key, each in value.items()}
    if type(value) is float and not math.isfinite(value):
        raise ValueError(value)
    return float(value) if type(value) is int and not -(2**63) <= value < 2**63 else value


@pytest.mark.parametrize("seed", range(3))
def test_mutated_messages(seed):
    rng = random.Random(seed)
    for _ in range(3000):
        text = mutated(rng, b'{"a":[%b],"b":{"c":%b}}' % (some_value(rng), some_value(rng)))
        try:
            expected = {**as_in_go(json.loads(text.decode()))}
        except ValueError, OverflowError, TypeError:
            with pytest.raises(SchemaError, match="the message"):
                decode_object(text, "the message")
        else:
            assert repr(decode_object(text, "the message")) == repr(expected), text


@pytest.mark.parametrize("seed", range(3))
def test_mutated_envelopes(seed):
    def by_fields(body):
        text = read_fields(body, "the request").text
        return Envelope(text("payloadtype"), text("payload").encode(), text("signature"))

    def outcome(read, body):
        try:
            return read(body)
        except SchemaError as error:
            return str(error)

    rng = random.Random(seed)
    for _ in range(3000):
        last = rng.choice([b"signature", b"Signature", b"payload", b"other"]), some_value(rng)
        body = mutated(rng, b'{"payloadtype":"t","payload":"e30=","%b":%b}' % last)
        assert outcome(read_envelope, body) == outcome(by_fields, body), body


def check_encoding(value):
    text = encode_result(value, UTC).decode("ascii")
    decoded = [json.dumps(json.loads(each), sort_keys=True) for each in (text, value.to_json())]
    assert decoded[0] == decoded[1]


@pytest.mark.parametrize("cls", TYPES)
@settings(max_examples=5)
@given(data=st.data())
def test_a_reply_has_the_values_of_to_json(cls, data):
    check_encoding(data.draw(objects(cls)))


def test_unusual_values_in_a_reply():
    check_encoding(Allocations.from_dict({"projects": None}))
    for value in ("\ud800", "é", 2**200, -0.0, 1e22):
        check_encoding(FunctionSpec(args=[value]))


def test_keys_of_a_request_in_any_case(site):
    conditions = {"colonyName": COLONY, "executorType": TYPE, "executorNames": ["other"]}
    maps = {"env": {"Path": "a", "PATH": "b"}, "kwargs": {"funcName": {"Label": 1}}}
    message = {"msgType": "submitfuncspecmsg", "Spec": {"Conditions": conditions, **maps}}
    envelope = signed(site.user, "submitfuncspec", json.dumps(message).encode())
    _, added = post(site.connect(), {key.title(): each for key, each in envelope.items()})
    spec = site.call(site.user, "getprocess", processID=added["processid"])["spec"]
    assert spec["conditions"]["executornames"] == ["other"]
    assert {key: spec[key] for key in maps} == maps


def test_keys_of_a_stored_workflow_in_any_case(site):
    task = {"nodeName": "n", "funcName": "f", "Conditions": {"executorType": TYPE}}
    workflow = json.dumps({"functionSpecs": [task]})
    cron = {"colonyName": COLONY, "Name": "c", "Interval": 1000, "workflowSpec": workflow}
    site.call(site.user, "runcron", cronId=site.call(site.user, "addcron", Cron=cron)["cronid"])
    process = site.call(site.executor, "assignprocess", colonyName=COLONY, Timeout=-1)
    assert process["spec"]["funcname"] == "f"
