"""collection.search in each storage mode: matching, ranking and highlights."""

import unicodedata

import pytest

import velocity
from support.searching import TITLE_BODY, declare, found
from support.waiting import eventually, run_async
from velocity import NotFoundError, QueryError

pytestmark = pytest.mark.needs("search")

ARTICLES = {
    "fox": {"title": "The quick brown fox", "body": "jumps over the <lazy> dog"},
    "bear": {"title": "Slow turtles", "body": "A quick e-mail from a brown bear"},
    "street": {"title": "Die Straße", "body": "in München", "tags": ["Städte", "quick trips"]},
    "other": {"title": "nothing", "n": 1},
    "none": {"n": 2, "title": None},
}


@pytest.fixture
def articles(db):
    collection = declare(db.create_collection("articles"))
    collection.put_many(ARTICLES.items())
    return collection


QUERIES = {
    "lazy": ["fox"],
    "LAZY": ["fox"],
    "quick fox": ["fox", "bear", "street"],
    '"quick brown"': ["fox"],
    '"brown quick"': [],
    '"quick fox"': [],
    '"quick fox"~1': ["fox"],
    "jum*": ["fox"],
    "turt* jum*": ["bear", "fox"],
    "qiuck~": ["bear", "fox", "street"],
    "qiuck": [],
    "turtels~": ["bear"],
    "trtels~": [],
    "trtels~2": ["bear"],
    "+quick +brown": ["fox", "bear"],
    "quick -brown": ["street"],
    "+quick -fox -trips": ["bear"],
    "title:quick": ["fox"],
    "body:quick": ["bear"],
    "body:qu* -title:slow": [],
    "e-mail": ["bear"],
    "email": [],
    "mail-e": [],
    "strasse": ["street"],
    "munchen stadte": ["street"],
    "nothing^3 lazy": ["other", "fox"],
    "nothing lazy^3": ["fox", "other"],
    "10:30 lazy": ["fox"],
    "& lazy": ["fox"],
    "absent": [],
}


@pytest.mark.parametrize("text", QUERIES)
def test_queries(text, articles):
    hits = found(articles, text)
    assert sorted(hits) == sorted(QUERIES[text])
    if "^" in text or text == "quick fox":
        assert hits[0] == QUERIES[text][0]


def test_fuzzy_match_ranks_below_an_exact_match(articles):
    articles.put("near", {"title": "the quack"})
    articles.put("same", {"title": "the quick"})
    assert found(articles, "quick~", fields="title")[-1] == "near"


def test_scores_and_documents(articles):
    hits = articles.search("quick fox")
    assert [hit.score for hit in hits] == sorted((hit.score for hit in hits), reverse=True)
    assert hits[0].score > hits[1].score > 0
    assert (
        hits[0].document.fields == ARTICLES["fox"] and hits[0]["title"] == ARTICLES["fox"]["title"]
    )


def test_rare_terms_score_higher(articles):
    articles.put_many((f"c{n}", {"title": "common word"}) for n in range(50))
    articles.put("rare", {"title": "rare word"})
    assert found(articles, "rare common")[0] == "rare"


def test_fields_and_boosts(articles):
    assert found(articles, "quick", fields="title") == ["fox"]
    assert found(articles, "quick", fields=["body"]) == ["bear"]
    assert found(articles, "quick", fields=("tags", "title^2"))[0] == "fox"
    assert found(articles, "quick", fields={"title": 1, "body": 9.5})[0] == "bear"
    assert found(articles, "quick", fields={"title": 9, "body": 0.5})[0] == "fox"
    with_boost = {hit.id: hit.score for hit in articles.search("quick", fields={"title": 2})}
    without = {hit.id: hit.score for hit in articles.search("quick", fields=["title"])}
    assert with_boost["fox"] == pytest.approx(2 * without["fox"])


def test_limit(articles):
    articles.put_many((f"n{n}", {"title": "number"}) for n in range(200))
    assert len(found(articles, "number")) == 200
    assert len(set(found(articles, "number", limit=150))) == 150
    assert len(found(articles, "number", limit=1000)) == 200
    assert found(articles, "number", limit=0) == []


def test_highlights(articles):
    (hit,) = articles.search('jum* "the quick" lzay~')
    assert hit.highlights == {
        "title": "<b>The</b> <b>quick</b> brown fox",
        "body": "<b>jumps</b> over <b>the</b> &lt;<b>lazy</b>&gt; dog",
    }
    (hit,) = articles.search("strasse städte")
    assert hit.highlights == {"title": "Die <b>Straße</b>", "tags": "<b>Städte</b>"}
    assert articles.search("title:lazy jumps")[0].highlights == {
        "body": "<b>jumps</b> over the &lt;lazy&gt; dog"
    }


def test_accents_match_in_any_normalization_form(articles):
    """An accent is precomposed (NFC) or a combining character (NFD)."""
    for id, form in (("one", "NFC"), ("two", "NFD")):
        articles.put(id, {"title": unicodedata.normalize(form, "Un résumé bref")})
    for sought in ("résumé", "resume", "résum*", '"un résumé"', "résumè~"):
        for form in ("NFC", "NFD"):
            hits = articles.search(unicodedata.normalize(form, sought))
            assert [hit.id for hit in hits] == ["one", "two"], (sought, form)
            assert all("<b>résumé</b>" in hit.highlights["title"] for hit in hits)


def test_phrase_prefix_finds_all_completions(articles):
    articles.put_many((f"n{n}", {"body": f"red ab{n:03}"}) for n in range(200))
    assert {hit.id for hit in articles.search('"red ab"*', limit=500)} == {
        f"n{n}" for n in range(200)
    }
    assert len(articles.search('"red ab01"*', limit=500)) == 10


def test_phrase_prefix_with_too_many_completions_is_rejected(db):
    articles = declare(db.create_collection("many"), {"body": {"type": "ARRAY", "fulltext": True}})
    articles.put("all", {"body": [f"red a{n}" for n in range(17_000)]})
    with pytest.raises(QueryError, match="more than 16,384 words"):
        articles.search('"red a"*')
    assert [hit.id for hit in articles.search('"red a1699"*')] == ["all"]


def test_word_length_limit(articles):
    articles.put("long", {"body": f"{'x' * 255} {'y' * 256}"})
    assert [hit.id for hit in articles.search("x" * 255)] == ["long"]
    with pytest.raises(QueryError, match="must contain at least one word"):
        articles.search("y" * 256)


def test_highlight_is_the_fragment_with_the_most_matches(articles):
    text = "far " * 100 + "needle " + "off " * 100 + "needle and needle " + "end " * 100
    articles.put("long", {"body": text})
    (hit,) = articles.search("needle")
    shown = hit.highlights["body"]
    assert shown.count("<b>needle</b>") == 2 and len(shown) < 200
    assert shown.startswith("… off ") and shown.endswith(" …")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('"open', "quote"),
        ("", "must contain at least one word"),
        ("  & - *", "must contain at least one word"),
        ("-only", "a word that is not excluded"),
        ("word~3", "~ must be followed by .*got '3'"),
        ("word~x", "~ must be followed by .*got 'x'"),
        ("word^", r"\^"),
        ("word^0", "boost .*got '0'"),
        ("word^-1", "boost .*got '-1'"),
        ("word^nan", "boost .*got 'nan'"),
        (None, "NoneType"),
        (b"word", "bytes"),
    ],
)
def test_invalid_query_is_rejected(text, message, articles):
    with pytest.raises(QueryError, match=message):
        articles.search(text)


@pytest.mark.parametrize(
    "fields", ["n", ["title", "absent"], [], {}, {"title": "2"}, {"title": 0}, 5, [1], ["title^x"]]
)
def test_invalid_fields_are_rejected(fields, articles):
    with pytest.raises(QueryError, match="fields|not declared with fulltext=True|boost"):
        articles.search("quick", fields=fields)


@pytest.mark.parametrize("limit", [-1, 1.5, "1", True])
def test_invalid_limit_is_rejected(limit, articles):
    with pytest.raises(QueryError, match="limit"):
        articles.search("quick", limit=limit)


def test_search_requires_a_fulltext_field(users):
    with pytest.raises(QueryError, match="fulltext=True"):
        users.search("quick")


@pytest.mark.needs("atomic")
def test_every_write_is_immediately_searchable(db, articles):
    assert found(articles, "quick", fields="title") == ["fox"]
    articles.put("fox", {"title": "a slow fox"})
    assert found(articles, "quick", fields="title") == []
    articles.update("fox", {"title": "quick again"})
    assert found(articles, "quick", fields="title") == ["fox"]
    articles.delete("fox")
    assert found(articles, "quick", fields="title") == []
    articles.insert("fox", {"title": "quick once more"})
    articles.compare_and_swap("other", {"n": 1}, {"title": "quick other"})
    with db.transaction() as tx:
        tx.put("articles", "fox", {"title": "gone"})
        tx.put("articles", "tx", {"title": "quick tx"})
    assert sorted(found(articles, "quick", fields="title")) == ["other", "tx"]
    articles.clear()
    assert found(articles, "quick") == []


def test_expired_documents_are_not_found(articles):
    articles.put("short", {"title": "ephemeral"}, ttl=0.2)
    assert found(articles, "ephemeral") in (["short"], [])
    eventually(lambda: articles.get("short") is None)
    assert found(articles, "ephemeral") == []


def test_search_index_is_per_collection_and_dropped_with_it(db, articles):
    more = declare(db.create_collection("more"))
    more.put("m", {"title": "quick more"})
    assert found(more, "quick") == ["m"]
    db.drop_collection("articles")
    with pytest.raises(NotFoundError):
        articles.search("quick")
    again = declare(db.create_collection("articles"))
    assert found(again, "quick") == []
    assert db.search("more", "quick", limit=1)[0].id == "m"


def test_changing_fulltext_fields_rebuilds_the_index(articles):
    assert found(articles, "quick", fields="body") == ["bear"]
    declare(articles, {"title": {"type": "STRING", "fulltext": True}})
    assert found(articles, "quick") == ["fox"]
    with pytest.raises(QueryError):
        articles.search("quick", fields="body")


def test_search_raises_after_close(db, articles):
    articles.search("quick")
    db.close()
    with pytest.raises(velocity.DatabaseClosedError):
        articles.search("quick")


def test_asyncio(store):
    async def main():
        async with store.open_async() as db:
            articles = await db.create_collection("articles")
            await articles.evolve({"fields": TITLE_BODY})
            await articles.put("fox", ARTICLES["fox"])
            (hit,) = await articles.search("lazy")
            return hit.id

    assert run_async(main()) == "fox"
