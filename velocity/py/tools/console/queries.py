"""The endpoints that query a collection, within limits of time and size."""

import time
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import MemoryLimitError
from velocity._core.limits import Limits
from velocity.py.api.collection import Collection
from velocity.py.config.access import Role
from velocity.py.language.id_field import ID
from velocity.py.platform.cgroup import budget
from velocity.py.tools.console.descriptions import with_metadata
from velocity.py.tools.console.hints import hints
from velocity.py.tools.console.http import JSON, Request, Response, json_response
from velocity.py.tools.console.subject import Access
from velocity.py.tools.formats.json_arguments import ALL_WRAPPERS, load_object
from velocity.py.tools.formats.json_text import dump_json, from_plain

DOCUMENTS_MAX = 200  # per response
BYTES_MAX = 4 << 20  # per response; the first document is sent whatever its size
SECONDS_MAX = 10.0  # per query
MEMORY_MAX = 256 << 20  # bytes per sort or result
LARGE_DOCUMENTS = 8  # this many fit in that memory, whatever their size

Plan = dict[str, Any]


def _query(request: Request) -> tuple[Collection, dict[str, Any]]:
    name = request.parameters.get("collection", "")
    request.permissions.require(request.path, Role.READ_ONLY, name)
    collection = request.db.collection(name)
    filter = load_object(request.parameters.get("filter", "") or "{}", "the filter")
    return collection, from_plain(filter, ALL_WRAPPERS)


def _limits(request: Request) -> Limits:
    """The database's own limits apply if they are lower."""
    config = request.db.config
    return Limits(
        min(config.query_timeout or SECONDS_MAX, SECONDS_MAX),
        memory=min(int(config.query_memory or budget(MEMORY_MAX, 16)), MEMORY_MAX),
        remedy="Narrow the filter, or add an index",
    )


def count(request: Request) -> Response:
    collection, filter = _query(request)
    return json_response({"count": _limits(request).run(collection.count, filter)})


def documents(request: Request) -> Response:
    """List the documents that match a filter, with the query plan."""
    collection, filter = _query(request)
    sort = [each.strip() for each in request.parameters.get("sort", "").split(",") if each.strip()]
    limit, offset = min(request.integer("limit", 50), DOCUMENTS_MAX), request.integer("offset", 0)
    sort = sort or [ID]  # any page may be followed by another
    plan = _plan(request, collection, filter, sort=sort, limit=limit + 1, offset=offset)
    began = time.perf_counter()
    query = filter, sort, limit, offset
    texts, more = _limits(request).run(_page, request.subject.access, collection, *query)
    metadata = {"more": more, "seconds": time.perf_counter() - began, "plan": plan, "sort": sort}
    metadata["hints"] = _limits(request).run(hints, collection, filter, sort)
    body = f'{{"documents": [{", ".join(texts)}], {dump_json(metadata)[1:]}\n'
    return Response(200, JSON, body.encode())


def _plan(request: Request, collection: Collection, filter: Any, **page: Any) -> Plan | None:
    if request.db.capabilities.explain:
        with suppress(MemoryLimitError):  # the page is then loaded in parts
            plan: Plan = _limits(request).run(collection.explain, filter, **page)
            return plan
    return None


def _page(
    access: Access, collection: Collection, filter: Any, sort: Any, limit: int, offset: int
) -> tuple[list[str], bool]:
    """Return documents as JSON, and whether more follow."""
    if access in (Access.CLIENT, Access.STORAGE):  # a cursor transfers little more than is used
        with collection.cursor(filter, sort=sort, limit=limit + 1, offset=offset) as found:
            return _texts(found, limit)
    try:
        return _texts(collection.find(filter, sort=sort, limit=limit + 1, offset=offset), limit)
    except MemoryLimitError:
        if limit <= LARGE_DOCUMENTS:
            raise
    return _page(access, collection, filter, sort, LARGE_DOCUMENTS, offset)


def _texts(found: Iterable[Document], limit: int) -> tuple[list[str], bool]:
    texts: list[str] = []
    size = 0
    for document in found:
        if len(texts) == limit or size > BYTES_MAX:
            return texts, True
        texts.append(dump_json(with_metadata(document), taken=ALL_WRAPPERS))
        size += len(texts[-1])
    return texts, False
