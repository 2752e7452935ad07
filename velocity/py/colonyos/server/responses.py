"""HTTP responses. Pages of any origin may read them, because only a signature gives access."""

from email.utils import formatdate
from functools import lru_cache
from http import HTTPStatus
from time import time

from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.protocol.errors import RequestError

CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"

# Header lines.
JSON = b"Content-Type: application/json\r\n"
CLOSE = b"Connection: close\r\n"
KEEP_ALIVE = b"Connection: keep-alive\r\n"
PREFLIGHT = (
    b"Access-Control-Allow-Methods: GET, HEAD, POST, OPTIONS\r\n"
    b"Access-Control-Allow-Headers: Origin, Content-Length, Content-Type\r\n"
    b"Access-Control-Max-Age: 43200\r\n"
)


def refusal(status: HTTPStatus, message: str) -> Reply:
    return failure(RequestError(status, message))


def encode_response(reply: Reply, headers: bytes, has_body: bool) -> bytes:
    status, body = reply.status, reply.body
    start = _first_lines(status, int(time()))
    if not body and status is HTTPStatus.NO_CONTENT:
        return b"%b%b\r\n" % (start, headers)
    content = body if has_body else b""
    return b"%b%bContent-Length: %d\r\n\r\n%b" % (start, headers, len(body), content)


@lru_cache(maxsize=16)
def _first_lines(status: HTTPStatus, second: int) -> bytes:
    return (
        f"HTTP/1.1 {status.value} {status.phrase}\r\n"
        f"Date: {formatdate(second, usegmt=True)}\r\n"
        "Server: velocity\r\n"
        "Access-Control-Allow-Origin: *\r\n"
    ).encode()
