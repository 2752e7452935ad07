"""Columnar methods and their optional packages."""

import sys

import pytest

import velocity
from support.waiting import DEADLINE

CALLS = {
    "numpy": (lambda users: users.column("x"), "numpy"),
    "pyarrow": (lambda users: users.to_arrow(), "arrow"),
    "pandas": (lambda users: users.to_pandas(), "pandas"),
}


@pytest.mark.parametrize("module", CALLS)
def test_missing_package_error_has_the_install_command(monkeypatch, module):
    call, extra = CALLS[module]
    monkeypatch.setitem(sys.modules, module, None)
    with velocity.open() as db:
        users = db.create_collection("users")
        with pytest.raises(ImportError, match=rf'{module}.*pip install "\.\[{extra}\]"'):
            call(users)


def test_no_package_is_imported_before_it_is_needed():
    import subprocess

    code = "import sys, velocity; assert not {'numpy', 'pyarrow', 'pandas'} & set(sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True, timeout=DEADLINE)
