"""A collection with full-text fields, and a helper to search it."""

TITLE_BODY = {
    "title": {"type": "STRING", "fulltext": True},
    "body": {"type": "STRING", "fulltext": True},
    "tags": {"type": "ARRAY", "fulltext": True},
    "n": {"type": "INT"},
}


def declare(collection, fields=TITLE_BODY):
    collection.evolve({"fields": fields})
    return collection


def found(collection, text, **more):
    """The ids of the hits, best first."""
    return [hit.id for hit in collection.search(text, **more)]
