"""Collects HTTP requests from the callbacks of httptools, which has no limits of its own."""

from http import HTTPStatus

from httptools import HttpParserError, HttpParserUpgrade, HttpRequestParser

from velocity.py.colonyos.server.bodies import Bodies
from velocity.py.colonyos.server.protocol.errors import RequestError, bad_request

HEADERS_MAX = 64
LINE_MAX = 8190  # bytes of the target, and of a header's name or value
UNREPORTED_MAX = 4 * LINE_MAX  # bytes; httptools buffers a header until the next one begins
SLICE = 8192  # bytes per call of the parser, which cannot pause between pipelined requests
INVALID = "the request is not valid HTTP"


class HTTPRequest:
    """Header names are in lower case. A request with an `error` may lack all other parts."""

    __slots__ = ("body", "error", "headers", "is_last", "method", "target")

    def __init__(self) -> None:
        self.method = self.target = self.body = b""
        self.headers: dict[bytes, bytes] = {}
        self.is_last = True  # of its connection
        self.error: RequestError | None = None


class RequestReader:
    """The requests of one connection. Append its input to `unparsed`, then call `read`."""

    def __init__(self, bodies: Bodies) -> None:
        self.unparsed = b""
        self.ready: list[HTTPRequest] = []
        self.body: bytearray | None = None  # of the request whose body is arriving
        self._bodies = bodies
        self._parser = HttpRequestParser(self)
        self._request = HTTPRequest()
        self._header_count = self._unreported = 0

    def read(self) -> HTTPRequest | None:
        """Return the next request, if it is complete. The caller must release its body.

        Must not be called after the last request.
        """
        data, offset = self.unparsed, 0
        try:
            while not self.ready and offset < len(data):
                offset += self._parse(data[offset : offset + SLICE])
        except RequestError as error:
            self.refuse(error)
        self.unparsed = data[offset:]
        return self.ready.pop(0) if self.ready else None

    def refuse(self, error: RequestError) -> None:
        """Fail the request that is arriving. It is the last one."""
        self._discard_body()
        self._request.error = RequestError(error.status, str(error))  # without its frames
        self._request.is_last = True
        self.ready.append(self._request)

    def expects_continue(self) -> bool:
        expectation = self._request.headers.get(b"expect", b"").strip().lower()
        return expectation == b"100-continue" and self._parser.get_http_version() == "1.1"

    def close(self) -> None:
        self._discard_body()
        while self.ready:
            self._bodies.release(len(self.ready.pop().body))
        del self._parser  # breaks the reference cycle

    def on_url(self, part: bytes) -> None:
        self._request.target += part
        if len(self._request.target) > LINE_MAX:
            raise bad_request(INVALID)

    def on_header(self, name: bytes, value: bytes) -> None:
        self._unreported = 0
        self._header_count += 1
        if self._header_count > HEADERS_MAX or len(name) > LINE_MAX or len(value) > LINE_MAX:
            raise bad_request(INVALID)
        headers, name = self._request.headers, name.lower()
        if name not in headers:
            headers[name] = value
        elif name == b"host":
            raise bad_request(INVALID)
        else:
            headers[name] += b", " + value

    def on_headers_complete(self) -> None:
        request, parser = self._request, self._parser
        request.method, request.is_last = parser.get_method(), not parser.should_keep_alive()
        headers = request.headers
        if b"host" not in headers and parser.get_http_version() == "1.1":
            raise bad_request(INVALID)
        if b"content-encoding" in headers and headers[b"content-encoding"].strip() != b"identity":
            raise RequestError(
                HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "the request must not be compressed"
            )
        try:
            self._bodies.check_size(int(headers.get(b"content-length", 0)))
        except ValueError:  # thousands of leading zeros
            raise bad_request(INVALID) from None
        self.body = bytearray()

    def on_body(self, part: bytes) -> None:
        assert self.body is not None
        self._unreported, size = 0, len(self.body)
        self._bodies.grow(self, size, size + len(part))
        self.body += part

    def on_message_complete(self) -> None:
        if not self._parser.should_upgrade():
            self.ready.append(self._take_request())

    def _parse(self, data: bytes) -> int:
        """Return the number of bytes consumed. Raises RequestError."""
        self._unreported += len(data)
        try:
            self._parser.feed_data(data)
        except HttpParserUpgrade as upgrade:
            consumed: int = upgrade.args[0]
        except HttpParserError as error:
            if isinstance(error.__context__, RequestError):  # from a callback
                raise error.__context__ from None
            raise bad_request(INVALID) from None
        else:
            if self._unreported > UNREPORTED_MAX:
                raise bad_request(INVALID)
            return len(data)
        self._on_upgrade()
        return consumed

    def _on_upgrade(self) -> None:
        """The parser has stopped after the headers. Only an upgrade to WebSocket is possible."""
        request = self._take_request()
        protocol = request.headers.get(b"upgrade", b"").strip().lower()
        if request.method == b"CONNECT" or (request.method, protocol) == (b"GET", b"websocket"):
            request.is_last = True
            self.ready.append(request)
            return
        # httptools skips the body of an upgrade, so parse the request again without that header.
        version = self._parser.get_http_version().encode()
        lines = [b"%b %b HTTP/%b" % (request.method, request.target, version)]
        lines += [b"%b: %b" % each for each in request.headers.items() if each[0] != b"upgrade"]
        self._parser = HttpRequestParser(self)
        self._parse(b"\r\n".join([*lines, b"", b""]))

    def _take_request(self) -> HTTPRequest:
        request, self._request = self._request, HTTPRequest()
        request.body, self.body = bytes(self.body or b""), None
        self._bodies.end_upload(self)
        self._header_count = self._unreported = 0
        return request

    def _discard_body(self) -> None:
        if self.body is not None:
            self._bodies.end_upload(self)
            self._bodies.release(len(self.body))
            self.body = None
