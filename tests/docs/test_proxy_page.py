"""The configurations in docs/operations/reverse-proxy.md, in a real nginx.

Only addresses and paths are replaced. The read timeouts and the ping interval are divided by SPEED.
"""

import re
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPSConnection

import pytest

import velocity
from support.certificates import HOST, Authority
from support.cluster.clusters import free_ports
from support.console import console
from support.manual import blocks_of, read_page
from support.nginx import NGINX, nginx
from support.waiting import DEADLINE, eventually

pycolonies = pytest.importorskip("pycolonies")
pytest.importorskip("uvloop")

from websocket import WebSocketConnectionClosedException  # noqa: E402

from bench.colonyos.client import Client  # noqa: E402
from support.colonyos.sites import COLONY, TYPE, spec  # noqa: E402
from support.colonyos.waits import error_of, waiting_site  # noqa: E402
from velocity.colonyos import ColonyOSAdapter  # noqa: E402
from velocity.py.colonyos.server import websocket_stream  # noqa: E402

pytestmark = [pytest.mark.skipif(NGINX is None, reason="needs nginx"), pytest.mark.slow]

SPEED = 20
DEFAULT_TIMEOUT = 60 / SPEED  # seconds that nginx waits for a silent server
SINGLE, SEVERAL, CONSOLE = (
    block.source
    for block in blocks_of(read_page("docs/operations/reverse-proxy.md"))
    if block.language == "nginx"
)


def accelerated(text: str) -> str:
    def divided(match: re.Match) -> str:
        seconds = int(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]
        return f"proxy_read_timeout {seconds * 1000 // SPEED}ms;"

    return re.sub(r"proxy_read_timeout (\d+)(\w);", divided, f"proxy_read_timeout 60s;\n{text}")


class Proxy:
    """An nginx on a free port, and its HTTPS clients."""

    def __init__(self, directory, stack: ExitStack) -> None:
        self._directory, self._stack = directory, stack
        Authority(directory / "tls", "server")
        self.ca = str(directory / "tls/ca.pem")
        (self.port,) = free_ports(1)

    def start(self, text: str, ports: dict[int, int]) -> None:
        """`ports` maps each upstream port of the page to the real one."""
        text = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda port: str(ports[int(port[0])]), text)
        text = text.replace("listen 443 ", f"listen {HOST}:{self.port} ")
        text = text.replace("/etc/nginx", str(self._directory))
        self._stack.enter_context(nginx(self._directory, accelerated(text), self.port))

    def connect(self) -> HTTPSConnection:
        context = ssl.create_default_context(cafile=self.ca)
        connection = HTTPSConnection(HOST, self.port, timeout=DEADLINE, context=context)
        return self._stack.enter_context(closing(connection))


@pytest.fixture
def proxy(tmp_path):
    with ExitStack() as stack:
        yield Proxy(tmp_path, stack)


@pytest.fixture
def site():
    config = velocity.Config(storage_mode="memory-only")
    with ColonyOSAdapter(config) as adapter, waiting_site(adapter) as site:
        yield site


@pytest.fixture
def sdk(site, proxy, monkeypatch):
    """pycolonies, connected to the site through the page's first configuration."""
    monkeypatch.setenv("no_proxy", HOST)
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", proxy.ca)
    monkeypatch.setenv("WEBSOCKET_CLIENT_CA_BUNDLE", proxy.ca)
    proxy.start(SINGLE, {50080: site.port})
    return pycolonies.Colonies(HOST, proxy.port, tls=True)


def submit(sdk, site):
    return sdk.submit_func_spec(pycolonies.func_spec("f", [], COLONY, TYPE), site.user.key)


def test_a_subscription_outlasts_the_read_timeout(sdk, site, monkeypatch):
    monkeypatch.setattr(websocket_stream, "PING_INTERVAL", websocket_stream.PING_INTERVAL / SPEED)
    process = submit(sdk, site)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(sdk.wait, process, DEADLINE, site.user.key)
        eventually(lambda: len(site.context.subscribers))
        time.sleep(2 * DEFAULT_TIMEOUT)  # the silence under test
        site.call(site.executor, "closesuccessful", processid=site.assign()["processid"], out=[1])
        assert waiting.result(DEADLINE).output == [1]


def test_without_pings_the_proxy_cuts_the_subscription(sdk, site, monkeypatch):
    monkeypatch.setattr(websocket_stream, "PING_INTERVAL", DEADLINE)
    with pytest.raises(WebSocketConnectionClosedException):
        sdk.wait(submit(sdk, site), DEADLINE, site.user.key)


def test_a_long_poll_outlasts_the_default_timeout(site, proxy):
    proxy.start(SINGLE, {50080: site.port})
    fields = {"colonyname": COLONY, "timeout": int(DEFAULT_TIMEOUT) + 1}
    reply = error_of(Client(proxy.connect()).call, site.executor, "assignprocess", **fields)
    assert reply.status == error_of(site.assign).status


def test_the_proxy_accepts_requests_as_large_as_the_server_does(site, proxy):
    assert f"client_max_body_size {site.context.settings.request_max >> 20}m;" in SINGLE
    proxy.start(SINGLE, {50080: site.port})
    large = spec(args=["x" * (2 << 20)])
    process = Client(proxy.connect()).call(site.user, "submitfuncspec", spec=large)
    assert process["spec"]["args"] == large["args"]


def test_a_backup_server_answers_while_the_first_is_down(site, proxy):
    text = SEVERAL + SINGLE[SINGLE.index("server {") :]
    first, second = free_ports(2)
    proxy.start(text, {50081: first, 50082: second, 50083: site.port})
    process = Client(proxy.connect()).call(site.user, "submitfuncspec", spec=spec())
    assert site.assign()["processid"] == process["processid"]


@pytest.mark.parametrize(
    ("token", "sent", "status"), [("secret", "secret", 200), ("secret", "", 401), (None, "", 403)]
)
def test_the_console_requires_a_token(proxy, token, sent, status):
    with velocity.open() as db, console(db, token=token) as page:
        proxy.start(CONSOLE, {8101: int(re.search(r":(\d+)", page.url)[1])})
        connection = proxy.connect()
        headers = {"Host": "console.example.com", "Authorization": f"Bearer {sent}"}
        connection.request("GET", "/collections", headers=headers)
        assert connection.getresponse().status == status
