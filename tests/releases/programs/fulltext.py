"""Full-text search: words, phrases, prefixes, fuzzy matching and boosts."""

import velocity
from velocity import FieldType, Schema, SearchHit

db = velocity.open("texts", storage_mode="persistent")
schema = (
    Schema("articles")
    .add_field("title", FieldType.STRING, fulltext=True)
    .add_field("body", FieldType.ARRAY, fulltext=True)
)
articles = db.create_collection("articles", schema)
articles.insert(
    "fox", {"title": "The quick brown fox", "body": ["jumps over the lazy dog", "Straße <b>"]}
)
articles.insert("bear", {"title": "Slow turtles", "body": ["a letter from a quick bear"]})
try:
    import tantivy  # noqa: F401
except ImportError:
    try:
        articles.search("fox")
    except velocity.ConfigError as error:
        assert "velocitydb[search]" in str(error)
    else:
        raise AssertionError
else:
    hits = articles.search(text="quick fox", fields=["title^2", "body"], limit=10)
    assert [hit.id for hit in hits] == ["fox", "bear"] and isinstance(hits[0], SearchHit)
    assert (
        hits[0].score > hits[1].score > 0
        and hits[0].document["title"] == hits[0]["title"] == "The quick brown fox"
    )
    assert "<b>quick</b>" in hits[0].highlights["title"]
    for text, ids in {
        'jum* "brown fox"': ["fox"],
        '"quick fox"~2': ["fox"],
        "qiuck~": ["bear", "fox"],
        "+quick -fox": ["bear"],
        "title:quick": ["fox"],
        "strasse": ["fox"],
        "fox^2.5": ["fox"],
        "nothing": [],
    }.items():
        assert sorted(hit.id for hit in articles.search(text)) == ids, text
    assert [hit.id for hit in articles.search("quick", {"body": 2.0})] == ["bear"] and [
        hit.id for hit in articles.search("quick", "title")
    ] == ["fox"]
    for wrong in '"open', "", "-only", "fox^x":
        try:
            articles.search(wrong)
        except velocity.QueryError:
            continue
        raise AssertionError(wrong)
    articles.delete("fox")
    assert [hit.id for hit in db.search("articles", "quick")] == ["bear"]
db.close()
