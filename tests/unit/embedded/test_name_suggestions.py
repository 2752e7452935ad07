"""The error for a misspelt index or full-text field suggests the nearest existing one."""

import pytest

import velocity
from velocity import NotFoundError, QueryError, Schema


def test_index_name():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.create_index("email")
        with pytest.raises(NotFoundError, match=r"no index 'email'\. Did you mean 'email_1'\?$"):
            users.drop_index("email")
        with pytest.raises(NotFoundError, match=r"no index 'city'\. Existing indexes: email_1$"):
            users.drop_index("city")


def test_full_text_field():
    pytest.importorskip("tantivy")
    with velocity.open() as db:
        notes = db.create_collection("notes", Schema().add_field("title", "string", fulltext=True))
        with pytest.raises(QueryError, match=r"field 'titel' .*\. Did you mean 'title'\?$"):
            notes.search("word", fields="titel")
