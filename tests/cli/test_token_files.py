"""Both options read a token file as editors and shells save it."""

from argparse import Namespace

import pytest

from velocity.py.tools.cli.common.options import token_of
from velocity.py.tools.cli.serving.access import http_token
from velocity.py.tools.formats.errors import InputError


@pytest.fixture(params=[token_of, http_token])
def read(request, tmp_path):
    def read(contents):
        path = tmp_path / "token"
        path.write_bytes(contents)
        return request.param(Namespace(token_file=str(path), http_token=str(path)))

    return read


def test_byte_order_mark_and_space_are_not_part_of_the_token(read):
    assert read("\ufeffs3cret \r\n\r\n".encode()) == "s3cret"


@pytest.mark.parametrize(
    ("contents", "message"),
    [
        ("\ufeff\n".encode(), "is empty"),
        (b"# production\ns3cret\n", "one line"),
        ("s3cret".encode("utf-16"), "UTF-8"),
        ("s3cret".encode("utf-16-le"), "UTF-8"),
        (b"s3cret" * 10_000, "at most"),
    ],
    ids=["empty", "two lines", "UTF-16", "no mark", "too long"],
)
def test_other_contents_are_rejected_without_being_shown(read, contents, message):
    with pytest.raises(InputError, match=message) as failed:
        read(contents)
    assert "s3cret" not in str(failed.value)
