"""The fixture that loads an example for a race."""

import contextlib
from functools import partial

import pytest

import velocity
from support.claims import sources
from support.races import Example
from support.waiting import DEADLINE


@pytest.fixture(params=["threads", pytest.param("processes", marks=pytest.mark.slow)])
def workers(request):
    return request.param


@pytest.fixture
def example(request, workers, tmp_path, monkeypatch):
    """The example in the test's mark `races`. For processes, it opens a shared directory.

    Its calls get the deadline of the tests as their timeout.
    """
    monkeypatch.chdir(tmp_path)
    original, from_url = velocity.open, velocity.from_url

    def open_database(data_dir=None, **settings):
        if workers == "processes":
            data_dir, settings = data_dir or "data", settings | {"share": True}
        if settings.get("share"):
            settings["timeout"] = DEADLINE
        return databases.enter_context(original(data_dir or ":memory:", **settings))

    monkeypatch.setattr(velocity, "open", open_database)
    monkeypatch.setattr(velocity.aio, "open", partial(velocity.aio.open, timeout=DEADLINE))
    monkeypatch.setattr(velocity, "from_url", lambda url: from_url(f"{url}?timeout={DEADLINE}"))
    with contextlib.ExitStack() as databases:
        yield Example(sources()[request.node.get_closest_marker("races").args[0]], workers)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    result = yield
    if "example" in item.funcargs:
        item.funcargs["example"].check_raced()
    return result
