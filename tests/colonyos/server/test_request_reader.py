"""The reader of HTTP requests, on input that is split anywhere, damaged or endless."""

import random
from itertools import pairwise

import pytest

from support.colonyos.raw_http import H2C, chunked, head, post
from velocity.py.colonyos.server.bodies import SMALL, Bodies
from velocity.py.colonyos.server.request_reader import SLICE, RequestReader
from velocity.py.colonyos.server.settings import ServerSettings

INNER = head(line="GET /inner")  # a body that must not be taken for a request
SAMPLES = {
    post(INNER): (b"POST", b"/api", INNER),
    post(b"", "Empty:", "A: 1", "A: 2"): (b"POST", b"/api", b""),
    post(INNER, *H2C): (b"POST", b"/api", INNER),
    post(INNER, "Connection: upgrade", "Upgrade: websocket"): (b"POST", b"/api", INNER),
    chunked(INNER, *H2C): (b"POST", b"/api", INNER),
    chunked(INNER)[:-2] + b"Trailer: 1\r\n\r\n": (b"POST", b"/api", INNER),
    head(*H2C, line="GET /health?a"): (b"GET", b"/health?a", b""),
    b"HEAD / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n": (b"HEAD", b"/", b""),
}


def read_all(data, cuts=()):
    """Return the requests, with a status in place of a rejected one. No body may stay counted."""
    bodies = Bodies(ServerSettings())
    reader, results, has_ended = RequestReader(bodies), [], False
    for start, end in pairwise([0, *sorted(cuts), len(data)]):
        reader.unparsed += data[start:end]
        while not has_ended and (each := reader.read()):
            bodies.release(len(each.body))
            parts, has_ended = (each.method, each.target, each.body), each.is_last
            results.append(each.error.status if each.error else parts)
    reader.close()
    assert bodies.total == 0
    return results


def test_requests_may_be_split_anywhere():
    data, expected = b"".join(SAMPLES), list(SAMPLES.values())
    for cut in range(len(data)):
        assert read_all(data, [cut]) == expected
    assert read_all(data, range(len(data))) == expected


def test_damaged_input_has_one_meaning_however_it_is_split():
    chance = random.Random(1)
    junk = [b"", b" ", b"\r\n", b"\n", b"\0", b"\xff", b":", b"9", b",", b"Content-Length: 1\r\n"]
    for _ in range(3000):
        data = bytearray(b"".join(chance.choices(list(SAMPLES), k=3)))
        for _ in range(chance.randrange(1, 4)):
            at = chance.randrange(len(data))
            data[at : at + chance.randrange(3)] = chance.choice(junk)
        cuts = chance.sample(range(len(data)), 12)
        assert read_all(bytes(data), cuts) == read_all(bytes(data)), (data, cuts)


@pytest.mark.parametrize(
    ("start", "filler"),
    [
        pytest.param(b"", b"\r\n", id="blank lines"),
        pytest.param(b"GET /", b"a", id="target"),
        pytest.param(head()[:-2], b"a", id="name"),
        pytest.param(head()[:-2] + b"A: ", b"a", id="value"),
        pytest.param(head()[:-2], b"A: 1\r\n", id="headers"),
        pytest.param(head("Transfer-Encoding: chunked") + b"1;", b"a", id="chunk extension"),
        pytest.param(chunked(bytes(2 * SMALL))[:-2], b"A: 1\r\n", id="trailers"),
    ],
)
def test_no_part_of_a_request_is_endless(start, filler):
    assert read_all(start + filler * 50_000) == [400]


def test_an_incomplete_body_is_released():
    assert read_all(post(bytes(2 * SMALL))[:-1]) == []


def test_pipelined_requests_are_parsed_as_they_are_needed():
    reader = RequestReader(Bodies(ServerSettings()))
    reader.unparsed = data = head() * 10_000
    assert reader.read() and len(reader.unparsed) == len(data) - SLICE
