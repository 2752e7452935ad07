"""Search without its package, and without disk space for its index."""

import os
import resource
import signal
import subprocess
import sys

import pytest

import velocity
from support.searching import declare
from support.waiting import DEADLINE
from velocity import ConfigError


def test_missing_package_error_names_the_extra():
    code = (
        "import sys; sys.modules['tantivy'] = None\n"
        "import velocity; from support.searching import declare\n"
        "articles = declare(velocity.open().create_collection('articles'))\n"
        "try: articles.search('quick')\n"
        "except velocity.ConfigError as error: print(error)"
    )
    out = subprocess.run(
        [sys.executable, "-c", code],
        capture_output=True,
        text=True,
        check=True,
        env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
        timeout=DEADLINE,
    ).stdout
    assert 'pip install ".[search]"' in out
    assert issubclass(ConfigError, ValueError)


@pytest.mark.needs("search", "single_node")
def test_search_recovers_after_a_full_disk(persistent):
    """The search raises, and the next one builds the index."""
    notes = declare(persistent.open().create_collection("notes"))
    notes.put_many((f"n{n}", {"title": "fox"}) for n in range(2000))
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    before = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (3000, hard))
    try:
        with pytest.raises(velocity.StorageError):
            notes.search("fox")
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
        signal.signal(signal.SIGXFSZ, before)
    assert len(notes.search("fox")) == 2000
