"""The HTTP server of the web console, built on the standard library.

Each connection has a thread and a timeout, and the number of connections is limited. The data
always requires a token. If none is configured, the server generates one, and /health and /metrics
need none. The Host header must then name this machine, so that a remote site cannot reach those
under its own domain name (DNS rebinding).
"""

import hmac
import ipaddress
import json
import re
import secrets
import socket
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from velocity._core.errors import ConfigError, StorageError
from velocity._core.loggers import logger
from velocity._core.suggestions import did_you_mean
from velocity.py.api.database import VelocityDB
from velocity.py.config.access import Role
from velocity.py.config.settings import Config
from velocity.py.server.permissions import UNRESTRICTED, Credentials, Permissions, permissions_of
from velocity.py.server.rejections import RejectionLog
from velocity.py.tls.certificates import HTTPSCertificate
from velocity.py.tools.console.connections import Connections, HeaderReader, QuerySlots
from velocity.py.tools.console.http import PROBES, Request, Response, asset, error_response, probe
from velocity.py.tools.console.routes import ACTIONS, QUERIES, ROUTES, exposition, respond
from velocity.py.tools.console.sampler import Sampler
from velocity.py.tools.console.sources import Source
from velocity.py.tools.console.subject import Access
from velocity.py.wire.addresses import Address, host_and_port

TIMEOUT = 20.0  # seconds to receive a request or to send a response
BODY_MAX = 256 << 10  # bytes per request
TOKEN_BYTES = 24
MONITORING = "/health", "/metrics"
JSON_TYPES = "application/json", "application/json;charset=utf-8"
HEADERS = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; "
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class PageServer:
    """Serves the web console and its endpoints until closed. `token` and `grants` may change."""

    def __init__(
        self,
        db: VelocityDB | Config,
        address: Address,
        token: str | None = None,
        certificate: tuple[str, str] | None = None,
        may_write: bool = False,
        ca: str | None = None,
    ) -> None:
        """Start the server. With the settings of a database that is not open yet, it answers only
        probes until `attach` is called.

        Data requests must send a bearer token: either `token`, which may read the entire database,
        or that of a grant. Without both, the token is `generated_token`. `certificate` holds the
        paths of a TLS certificate and its key, and `ca` that of its CAs if they are known.
        `may_write` enables the actions on queues.
        Raises ConfigError for invalid arguments, and StorageError if the address cannot be bound.
        """
        config = db if isinstance(db, Config) else db.config
        if address.path is not None:
            raise ConfigError(
                f"the web console address must be HOST:PORT, got the Unix socket {address.text}"
            )
        if not address.is_local and not ((token or config.access) and certificate):
            raise ConfigError(
                f"{address.text} is not a loopback address, so the web console requires a TLS "
                "certificate, its key and a token"
            )
        self.certificate = certificate and HTTPSCertificate(
            *certificate, "web console", address.host, ca
        )
        self.generated_token = None if token or config.access else secrets.token_hex(TOKEN_BYTES)
        self.token, self.grants = token or self.generated_token, config.access
        self._certificate_path = certificate and certificate[0]
        try:
            self._server = _Server(self, config, address, may_write)
        except OSError as error:
            raise StorageError(error.errno, f"{address.text}: {error.strerror}") from None
        if not isinstance(db, Config):
            self.attach(db)
        port = self._server.server_address[1]
        host = f"[{address.host}]" if ":" in address.host else address.host
        self.url = f"http{'s' if certificate else ''}://{host}:{port}/"
        self._thread = threading.Thread(
            target=self._server.serve_forever, name="velocity-page", daemon=True
        )
        self._thread.start()

    @property
    def sign_in_url(self) -> str:
        """The URL with any generated token. Browsers do not send a fragment, even as a Referer."""
        return f"{self.url}#token={self.generated_token}" if self.generated_token else self.url

    def attach(self, db: VelocityDB | Source) -> None:
        """Serve the database, which has been opened, and begin to record its history."""
        source = db if isinstance(db, Source) else Source(db)
        if self._certificate_path and source.subject.access is Access.PROCESS:
            source.subject.db._backend.admin.monitor_certificate(self._certificate_path)
        self._server.sampler = Sampler(source)

    def add_metrics(self, collector: Any) -> None:
        """Add a Prometheus collector to those of the database."""
        self._server.collectors.append(collector)

    def report_stopping(self) -> None:
        """Fail the readiness probe from now on."""
        self._server.stopping = True

    def __enter__(self) -> PageServer:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        if self._server.sampler is not None:
            self._server.sampler.close()
        self._server.connections.close()
        with suppress(OSError):  # on Linux, this wakes the accepting thread before its next poll
            self._server.socket.shutdown(socket.SHUT_RDWR)
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    block_on_close = False  # browsers keep idle connections open
    request_queue_size = socket.SOMAXCONN  # a burst of connections must not displace a probe

    def __init__(self, page: PageServer, config: Config, address: Address, may_write: bool) -> None:
        self.page, self.config, self.certificate = page, config, page.certificate
        self.sampler: Sampler | None = None
        self.stopping, self.may_write = False, may_write
        self.collectors: list[Any] = []
        self.denials = RejectionLog("requests to the web console were denied")
        self.host = address.host
        self.address_family = address.family
        self.connections, self.queries = Connections(), QuerySlots()
        super().__init__((address.host, address.port), _Handler)

    @property
    def has_public_monitoring(self) -> bool:
        return self.page.generated_token is not None and self.page.grants is None

    def service_actions(self) -> None:
        self.denials.end_period_if_due()

    def server_bind(self) -> None:
        """Bind like HTTPServer, but without its DNS lookup of the host name."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)
        self.server_address = self.socket.getsockname()
        self.server_name, self.server_port = self.host, self.server_address[1]

    def get_request(self) -> tuple[socket.socket, Any]:
        request, client_address = super().get_request()
        if self.certificate is not None:
            request = self.certificate.context().wrap_socket(
                request, server_side=True, do_handshake_on_connect=False
            )
        return request, client_address

    def verify_request(self, request: Any, client_address: Any) -> bool:
        return self.connections.admit(request)

    def shutdown_request(self, request: Any) -> None:
        self.connections.remove(request)
        super().shutdown_request(request)

    def handle_error(self, request: Any, client_address: Any) -> None:
        logger.debug("web console: the connection from %s failed", client_address, exc_info=True)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server_version, sys_version = "velocity", ""
    timeout = TIMEOUT
    disable_nagle_algorithm = True  # headers and body are separate writes
    server: _Server

    def parse_request(self) -> bool:
        file: Any = self.rfile
        self.rfile = HeaderReader(file)  # type: ignore[assignment]
        try:
            return super().parse_request()
        finally:
            self.rfile = file

    def do_GET(self) -> None:
        self._answer(b"")

    do_HEAD = do_GET

    def do_POST(self) -> None:
        """The body is read before any refusal, so that it cannot be taken for the next request."""
        length = self.headers.get("Content-Length", "0")
        if urlsplit(self.path).path not in ACTIONS:
            status, message = 501, f"the path of a POST must be one of {', '.join(ACTIONS)}"
        elif "Transfer-Encoding" in self.headers or not re.fullmatch("[0-9]{1,18}", length):
            status, message = 411, "the request must have a valid Content-Length"
        elif int(length) > BODY_MAX:
            status, message = 413, f"the request must be at most {BODY_MAX:,} bytes, got {length}"
        else:
            self._answer(self.rfile.read(int(length)))
            return
        self.close_connection = True
        self._send(error_response(status, message), body=True)

    def _answer(self, body: bytes) -> None:
        connections = self.server.connections
        with connections.busy(self.connection):
            response = self._response(body)
        if response.status in (401, 403):  # the URL and the headers may have secrets
            origin = host_and_port(self.client_address)
            self.server.denials.warn(
                f"web console: client {origin}: request denied", json.loads(response.body)["error"]
            )
        connections.sending(self.connection, len(response.body))
        self._send(response, body=self.command != "HEAD")
        connections.sending(self.connection, 0)

    def _response(self, body: bytes) -> Response:
        if not self._has_trusted_host():
            return error_response(
                403,
                "the Host header must be localhost or a loopback address. To use another host "
                "name, such as that of a proxy, pass a token with --http-token",
            )
        url = urlsplit(self.path)
        if (file := asset(url.path)) is not None:
            return file
        if url.path in PROBES:
            return probe(self.server.sampler, url.path, self.server.stopping)
        if url.path in ACTIONS:
            if refusal := self._refuse_action():
                return refusal
        elif url.path not in ROUTES:
            paths = [*ROUTES, *PROBES]
            hint = did_you_mean(url.path, paths) or f". Available paths: /, {', '.join(paths)}"
            return error_response(404, f"path {url.path!r:.80} not found{hint}")
        if self._is_cross_site():
            return error_response(403, "cross-site requests are not allowed")
        if (permissions := self._permissions(url.path)) is None:
            return error_response(
                401, "missing or invalid token. Send the header Authorization: Bearer TOKEN"
            )
        if (sampler := self.server.sampler) is None:
            return error_response(503, "the database is not open yet")
        values = dict(parse_qsl(url.query, keep_blank_values=True))
        subject, may_write = sampler.source.subject, self.server.may_write
        request = Request(url.path, values, permissions, sampler, subject, may_write, body)
        if url.path in QUERIES:
            with self.server.queries.slot() as may_run:
                return respond(request) if may_run else error_response(503, "too many queries")
        response = respond(request)
        if url.path == "/metrics" and response.status == 200:
            return response._replace(body=response.body + exposition(self.server.collectors))
        return response

    def _has_trusted_host(self) -> bool:
        """Return whether the Host header rules out DNS rebinding."""
        if not self.server.has_public_monitoring:
            return True  # another site does not have the token
        name = (urlsplit(f"//{self.headers.get('Host', '')}").hostname or "").rstrip(".")
        if name in ("localhost", self.server.host):
            return True
        try:
            return ipaddress.ip_address(name).is_loopback
        except ValueError:
            return False

    def _is_cross_site(self) -> bool:
        """Return whether another site's page sent the request, other than by navigation."""
        site = self.headers.get("Sec-Fetch-Site", "none")
        return site not in ("none", "same-origin") and (
            self.headers.get("Sec-Fetch-Mode") != "navigate"
        )

    def _refuse_action(self) -> Response | None:
        """Another origin cannot send JSON without a CORS preflight, which this server fails.

        Sec-Fetch-Site takes precedence over Origin, because a proxy may change the Host header.
        """
        if self.command != "POST":
            return error_response(405, f"the method must be POST, got {self.command}")
        host = self.headers.get("Host")
        if (site := self.headers.get("Sec-Fetch-Site")) is not None:
            is_own = site == "same-origin"
        else:
            is_own = self.headers.get("Origin") in (None, f"http://{host}", f"https://{host}")
        if not is_own:
            return error_response(403, "requests from other origins are not allowed")
        if self.headers.get("Content-Type", "").lower().replace(" ", "") not in JSON_TYPES:
            return error_response(415, "the Content-Type must be application/json")
        return None

    def _permissions(self, path: str) -> Permissions | None:
        """Return the permissions of the request's token, or None if it is missing or invalid."""
        server = self.server
        if path in MONITORING and server.has_public_monitoring:
            return UNRESTRICTED
        header = self.headers.get("Authorization", "")
        presented = header.removeprefix("Bearer ").encode("latin-1")
        token, grants = server.page.token, server.page.grants
        on_node = server.config.cluster is not None
        if token is not None and hmac.compare_digest(presented, token.encode()):
            if grants is None:
                return UNRESTRICTED
            return Permissions("the web console's token", [(Role.READ_ONLY, None)], on_node)
        if grants is None or not presented:
            return None
        found = permissions_of(
            Credentials.of(presented.decode("utf-8", "replace")), grants, on_node
        )
        return found if found.roles else None

    def _send(self, response: Response, body: bool) -> None:
        self.send_response(response.status)
        headers = {
            "Content-Type": response.content_type,
            "Content-Length": str(len(response.body)),
            **HEADERS,
        }
        if response.status == 401:
            headers["WWW-Authenticate"] = "Bearer"
        elif response.status == 405:
            headers["Allow"] = "POST"
        if self.close_connection:
            headers["Connection"] = "close"
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        if body:
            self.wfile.write(response.body)

    def log_message(self, format: str, *values: object) -> None:
        logger.debug("web console: " + format, *values)
