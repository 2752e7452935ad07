"""The web console's server in this process, and requests to it."""

import json
from contextlib import closing, contextmanager, suppress
from functools import partial
from http.client import HTTPConnection
from urllib.parse import urlencode, urlsplit

from support.waiting import DEADLINE, attempts
from velocity import Config, UnavailableError
from velocity.py.tools.cli.common.database import attach
from velocity.py.tools.cli.common.options import address_of_server, resolve_place
from velocity.py.tools.cli.program import make_parser
from velocity.py.tools.console.server import PageServer
from velocity.py.tools.console.sources import AttachedSource
from velocity.py.wire.addresses import address_of

TOKEN = "generated"


def console(db, **options):
    """Start a console. If it generates its token, TOKEN replaces that."""
    page = PageServer(db, address_of("127.0.0.1:0"), **options)
    if page.generated_token:
        page.token = TOKEN
    return page


@contextmanager
def attached(*arguments):
    """Yield the URL of a console that is attached as by `velocity ui` with these arguments."""
    options = make_parser().parse_args(["ui", *map(str, arguments)])
    resolve_place(options)
    for _ in attempts():
        with suppress(UnavailableError):  # a short --timeout
            source = AttachedSource(partial(attach, options), address_of_server(options))
            break
    with closing(source), console(Config(), may_write=options.http_write) as page:
        page.attach(source)
        yield page.url


def request(url, path, token=TOKEN, **parameters):
    """Return the status and the JSON of the response."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    with closing(HTTPConnection(urlsplit(url).netloc, timeout=DEADLINE)) as connection:
        connection.request("GET", f"/{path}?{urlencode(parameters)}", headers=headers)
        response = connection.getresponse()
        return response.status, json.load(response)


def fetch(url, path, token=TOKEN, **parameters):
    """Return the JSON of a response that must succeed."""
    status, body = request(url, path, token, **parameters)
    assert status == 200, body
    return body


def post(url, action, token=TOKEN, headers=(), body=None, **fields):
    """Request an action on the queue `jobs`. Return the status and the JSON of the response."""
    sent = {"Content-Type": "application/json", **dict(headers)}
    sent |= {"Authorization": f"Bearer {token}"} if token else {}
    body = json.dumps({"queue": "jobs", **fields}) if body is None else body
    with closing(HTTPConnection(urlsplit(url).netloc, timeout=DEADLINE)) as connection:
        connection.request("POST", f"/queue/{action}", body, sent)
        response = connection.getresponse()
        return response.status, json.load(response)
