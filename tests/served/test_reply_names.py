"""A reply has the field names of its documents, however many the collection has had."""

import pytest

import velocity
from support.waiting import DEADLINE
from velocity._core.engine import pack_documents, unpack_documents
from velocity.py.client.fast_path import result_of
from velocity.py.wire.frames import CALL
from velocity.py.wire.values import encoded

LONG = "x" * 300  # never has a number
POST = {"topic": 1, "by": {"$ref": 1, LONG: [{"": {"é": None}}, []], "tags": ["a"] * 200}}


def likes(count):
    return {"topic": 0, "likes": {f"user{n}": True for n in range(count)}}


@pytest.mark.parametrize("count", [10, 200, 2000, pytest.param(70_000, marks=pytest.mark.slow)])
def test_packed_documents_equal_their_originals(count):
    with velocity.open() as db:
        posts = db.create_collection("posts")
        posts.put_many([("likes", likes(count)), ("post", POST), ("empty", {})], ttl=3600)
        for ids in (["post"], ["empty"], ["post", "likes", "empty"]):
            originals = posts.get_many(ids)
            names, records = pack_documents(originals)
            copies = unpack_documents(names, records)
            assert copies == originals
            assert [each._times for each in copies] == [each._times for each in originals]
            assert [each.get("by") for each in copies] == [each.get("by") for each in originals]
            assert "likes" in ids or len(names) < 100


def test_served_replies_do_not_grow_with_the_names_of_other_documents():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        posts = db.create_collection("posts")
        posts.create_index("topic")
        posts.put_many([("likes", likes(2000)), ("post", POST)])
        with velocity.connect(*server.addresses) as client, client["posts"].watch() as changes:
            for method in ("find", "find_one") * 2:  # the core executes the second of each
                call = {"method": method, "collection": ["posts", posts._number]}
                payload = encoded({**call, "args": [{"topic": 1}]})
                reply = client._backend.pool.exchange(CALL, payload, True)
                found = result_of(reply)
                assert (found[0] if method == "find" else found) == POST
                assert len(reply.payload) < 1000
            posts.put("post", POST)
            assert changes.next(DEADLINE).document == POST
