"""Notebook and IPython support of handles, documents and results."""

import velocity


def test_keys_are_tab_completed():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("a", {"name": "Ada", "age": 36})
        assert db._ipython_key_completions_() == ["users"]
        assert users._ipython_key_completions_() == ["a"]
        assert users["a"]._ipython_key_completions_() == ["name", "age"]


def test_results_render_as_escaped_html_tables():
    with velocity.open() as db:
        users = db.create_collection("users<b>")
        users.put("<i>", {"name": "<script>alert(1)</script>", "x & y": [1, "<"]})
        users.put("b", {"other": "z" * 500})
        shown = users.find(sort="_id")._repr_html_()
        assert (
            "<td>&lt;i&gt;</td><td>&lt;script&gt;alert(1)&lt;/script&gt;</td><td>[1, &#x27;&lt;&#x27;]</td>"
            in shown
        )
        assert "<th>x &amp; y</th>" in shown and "zz…</td>" in shown and "z" * 100 not in shown
        assert "<b>" not in users._repr_html_() and "2 documents" in users._repr_html_()
        users.put_many((str(n), {}) for n in range(60))
        assert "Showing 50 of 62 documents" in users.find()._repr_html_()
        assert "More documents match." in users.find(limit=3)._repr_html_()
