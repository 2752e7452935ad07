"""Full-text search of a collection, through tantivy (the extra `search`).

The first search builds the index. Before each search the index applies the writes from the change
feed that were acknowledged since the last one. It stores only terms; documents are read from the
collection. Any thread may search, but searches of one collection are serialized.
"""

import errno
import os
import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import ChangeReader, CollectionBase, QueryBase, Scan, is_replaced
from velocity._core.errors import (
    ConfigError,
    HistoryLostError,
    QueryError,
    StorageError,
    VelocityError,
)
from velocity._core.foreign import plain
from velocity._core.interrupts import reraise_interrupt
from velocity.py.embedded.metadata import read_metadata
from velocity.py.embedded.search.files import IndexFiles, field_texts, indexed_collections
from velocity.py.embedded.search.follower import LinkedFiles
from velocity.py.embedded.search.highlight import highlight
from velocity.py.embedded.search.query import HighlightTerms, QueryBuilder, chosen_fields
from velocity.py.records.search_hit import SearchHit
from velocity.py.runtime.extras import missing_extra
from velocity.py.runtime.files import DISK_FULL
from velocity.py.runtime.threads import native_lock

HEAP = 32 << 20  # bytes that the index writer buffers before it writes a segment
TOKEN_MAX = 255  # bytes; longer words are not indexed
PAGE = 64  # hits fetched in the first round
FEED_INTERVAL = 1000  # documents indexed during a build between two reads of the change feed
DELETES_MAX = 16_384  # between commits; tantivy buffers 1 KB for each, in addition to HEAP
TOKENIZER = "words"

Fields = str | Iterable[str] | Mapping[str, float]


class SearchIndex:
    """The index of one collection's full-text fields."""

    def __init__(self, collection: QueryBase, fields: list[str], data_dir: str | None) -> None:
        self._tantivy = _tantivy()
        self._collection = collection
        self.fields = fields
        self._names = {name: f"f{number}" for number, name in enumerate(fields)}
        self._lock = native_lock()  # a signal handler may close the database
        builder = self._tantivy.SchemaBuilder()
        builder.add_text_field("id", stored=True, tokenizer_name="raw", index_option="basic")
        for name in self._names.values():
            builder.add_text_field(name, tokenizer_name=TOKENIZER)
        self._schema = builder.build()
        filters = self._tantivy.Filter
        self._analyzer = (
            self._tantivy.TextAnalyzerBuilder(self._tantivy.Tokenizer.simple())
            .filter(filters.remove_long(TOKEN_MAX + 1))  # the limit is exclusive
            .filter(filters.lowercase())
            .filter(filters.ascii_fold())
            .build()
        )
        self._files = IndexFiles(data_dir, collection._number) if data_dir else None
        self._linked: LinkedFiles | None = None  # the owner's files, in a read-only process
        self._index: Any = None
        self._writer: Any = None
        self._reader: ChangeReader | None = None
        self._searching = False
        self._closed = False  # the files may then belong to a successor
        self._dirty = False  # there are uncommitted changes
        self._deletes = 0  # since the last commit
        self._has_garbage = True  # the files may have the words of deleted documents
        self._durable = False  # STATE may record the committed sequence
        self._sequence = 0  # the last committed sequence

    def search(self, text: str, fields: Fields | None, limit: int) -> list[SearchHit]:
        boosts = chosen_fields(fields, self.fields)
        builder = QueryBuilder(
            self._tantivy, self._schema, self._analyzer.analyze, self._names, boosts
        )
        query = builder.build(text)
        with self._lock:
            if self._searching:  # reentered from a signal handler or finalizer
                return SearchIndex(self._collection, self.fields, None).search(text, fields, limit)
            found = self._run(query, limit)
        return [
            SearchHit(document, score, self._highlights(document, builder.terms))
            for document, score in found
        ]

    def close(self) -> None:
        """Write STATE and close the files."""
        with self._lock:
            self._closed = True
            reader, writer = self._reader, self._writer
            self._index = self._writer = self._reader = self._linked = None
            self._leave_files_if_replaced()
            if reader is None or self._files is None:
                return
            writer.wait_merging_threads()
            try:
                if self._durable:
                    self._files.store(self.fields, self._sequence)
            except OSError as error:
                if error.errno not in DISK_FULL:  # otherwise the next search checks the old STATE
                    raise

    def purge(self) -> None:
        """Replace the files, which keep the ids and words of deleted documents."""
        with self._lock:
            if self._searching or self._closed or self._is_clean():
                return
            self._leave_files_if_replaced()
            if self._files is None:
                return
            self._index = self._writer = self._reader = None
            self._files.remove()
            with suppress(VelocityError):  # the next search repeats it, and reports the error
                self._run(self._tantivy.Query.empty_query(), 0)

    # --- the following methods require the lock ---

    def _is_clean(self) -> bool:
        """Whether no document has changed since the index was built."""
        if self._has_garbage:
            return False
        try:
            self._run(self._tantivy.Query.empty_query(), 0)
        except VelocityError:
            return False
        return not self._has_garbage

    def _run(self, query: Any, limit: int) -> list[tuple[Document, float]]:
        try:
            self._searching = True
            return self._search_or_rebuild(query, limit)
        finally:
            self._searching = False

    def _search_or_rebuild(self, query: Any, limit: int) -> list[tuple[Document, float]]:
        """Search. If the index files are corrupt, rebuild the index and search again."""
        try:
            self._update()
            return self._find(query, limit)
        except BaseException as error:
            self._collection._check_usable()
            if not _is_index_error(error):
                if not isinstance(error, VelocityError):  # an interrupt may have lost changes
                    self._index = self._writer = self._reader = None
                raise
        try:
            self._rebuild()
            return self._find(query, limit)
        except BaseException as error:
            self._index = self._writer = self._reader = None
            if not _is_index_error(error):
                raise
            name = self._collection.name
            text = f"cannot rebuild the full-text index of collection {name!r}: {error}"
            raise StorageError(errno.EIO, text) from error

    def _rebuild(self) -> None:
        """Build the index. On a full disk, it is in memory until the database is reopened."""
        try:
            self._build()
        except (ValueError, OSError) as error:  # tantivy's errors have no errno
            is_full = any(os.strerror(code) in str(error) for code in DISK_FULL)
            if self._files is None or not is_full:
                raise
            files, self._files = self._files, None
            self._index = self._writer = None
            files.remove()
            self._build()

    def _find(self, query: Any, limit: int) -> list[tuple[Document, float]]:
        """Return the best hits, skipping documents that were deleted since the last update."""
        searcher = self._index.searcher()
        found: list[tuple[Document, float]] = []
        offset = 0
        while len(found) < limit:
            size = min(max(PAGE, offset), limit - len(found))
            try:
                hits = searcher.search(query, limit=size, count=False, offset=offset).hits
            except ValueError as error:
                if "max expansions" not in str(error):
                    raise
                raise QueryError(
                    "search: the prefix at the end of the phrase matches more than 16,384 words. "
                    "Use a longer prefix"
                ) from None
            ids = [searcher.doc(address).get_first("id") for _, address in hits]
            for document, (score, _) in zip(self._collection.get_many(ids), hits):
                if document is not None:
                    found.append((document, score))
            if len(hits) < size:
                break
            offset += size
        return found

    def _update(self) -> None:
        """Index the writes since the last update."""
        was_open = self._reader is not None
        if not was_open:
            self._open()
        try:
            self._follow(self._commit)
        except HistoryLostError:
            if was_open and self._linked:  # the owner may have a newer index
                self._index = self._writer = self._reader = None
                self._update()
            else:
                self._build()
            return
        if self._dirty:
            self._commit()

    def _leave_files_if_replaced(self) -> None:
        """The files then belong to the directory's next owner."""
        if self._files and is_replaced(self._collection._engine):
            self._files = None

    def _open(self) -> None:
        """Open the index on disk, or build one."""
        self._leave_files_if_replaced()
        engine: Any = self._collection._engine.root
        if self._files is None and engine.config.read_only:
            self._linked = LinkedFiles(engine, self._collection._number)
        files = self._files or self._linked
        sequence = files.load(self.fields) if files else None
        if files is None or sequence is None:
            self._build()
            return
        try:
            reader = ChangeReader(self._collection, sequence)
        except HistoryLostError:
            self._build()
            return
        reader.weaken()
        self._start(str(files.path))
        self._reader, self._sequence, self._durable = reader, sequence, self._files is not None

    def _start(self, path: str | None) -> None:
        self._index = self._writer = None  # makes tantivy release its lock
        self._index = self._tantivy.Index(self._schema, path)
        self._index.register_tokenizer(TOKENIZER, self._analyzer)
        self._writer = self._index.writer(HEAP, 1)
        self._dirty, self._deletes = False, 0

    def _build(self) -> None:
        """Rebuild the index from all documents."""
        self._index = self._writer = self._reader = self._linked = None
        self._leave_files_if_replaced()
        if self._files:
            engine = self._collection._engine
            alive = {CollectionBase(engine, name)._number for name in engine.list_collections()}
            self._files.remove_others(alive)
            try:
                self._files.clear()
            except FileNotFoundError:  # the data directory was removed: index in memory
                self._files = None
        reader = ChangeReader(self._collection)  # before the documents are read
        self._start(str(self._files.path) if self._files else None)
        self._reader = reader
        self._has_garbage = False
        try:
            for number, document in enumerate(Scan(self._collection, b"", None)):
                if self._dirty:  # the feed may have delivered it already
                    self._put(document.id, document)
                else:
                    self._add(document)
                if self._deletes >= DELETES_MAX:
                    self._apply_deletes()
                # Read the feed before it discards concurrent changes.
                if number % FEED_INTERVAL == FEED_INTERVAL - 1:
                    self._follow(self._apply_deletes)
            self._follow(self._apply_deletes)
            reader.weaken()  # the next search may never come
            self._commit()
        except BaseException:
            self._reader = None  # the index is incomplete
            raise

    def _follow(self, commit: Callable[[], None]) -> None:
        """Index the changes up to the current sequence. Concurrent writes may never end.

        Calls `commit` whenever the buffered deletes have reached their limit.
        """
        assert self._reader is not None
        until = ChangeReader(self._collection).sequence
        while self._reader.sequence < until and self._reader.read():
            self._dirty = True
            last = {id: document for _, id, document, *_ in self._reader}
            for id, document in last.items():
                self._put(id, document)
            if self._deletes >= DELETES_MAX:
                commit()

    def _put(self, id: str, document: Document | None) -> None:
        """Replace the indexed terms of a document."""
        self._has_garbage = True
        self._writer.delete_documents_by_term("id", id)
        self._deletes += 1
        if document is not None:
            self._add(document)

    def _add(self, document: Document) -> None:
        entry = self._tantivy.Document()
        entry.add_text("id", document.id)
        for name, at in self._names.items():
            for text in field_texts(document.get(name)):
                entry.add_text(at, text)
        self._writer.add_document(entry)

    def _apply_deletes(self) -> None:
        """Commit without STATE, so that an incomplete index is never opened."""
        self._writer.commit()
        self._deletes = 0

    def _commit(self) -> None:
        """Make the changes searchable, and write STATE once the log is durable up to them."""
        assert self._reader is not None
        self._sequence = self._reader.sequence
        self._durable = False
        if self._files is not None:
            try:
                self._collection._engine.flush()
                self._durable = True
            except StorageError:
                self._files.invalidate()  # it must not keep writes that a power failure can lose
        self._apply_deletes()
        self._index.reload()
        self._dirty = False
        if self._files is not None and self._durable:
            self._files.store(self.fields, self._sequence)

    # --- without the lock ---

    def _highlights(
        self, document: Document, terms: Mapping[str, HighlightTerms]
    ) -> dict[str, str]:
        highlights = {}
        for name, field_terms in terms.items():
            shown = (
                highlight(text, field_terms.matches, self._analyzer.analyze)
                for text in field_texts(document.get(name))
            )
            first = next(filter(None, shown), None)
            if first is not None:
                highlights[name] = first
        return highlights


def search(collection: QueryBase, text: str, fields: Fields | None, limit: Any) -> list[SearchHit]:
    """Implement Collection.search."""
    limit = sys.maxsize if limit is None else plain(limit)
    if isinstance(limit, bool) or not isinstance(limit, int) or limit < 0:
        raise QueryError(f"limit must be a non-negative integer, got {limit!r:.80}")
    if isinstance(text, str) and not text.isascii():
        try:
            text.encode()
        except UnicodeEncodeError:
            raise QueryError("search: the text is not valid Unicode (lone surrogate)") from None
    return _index_of(collection).search(text, fields, limit)


def _index_of(collection: QueryBase) -> SearchIndex:
    declared = _fulltext_fields(collection)
    if not declared:
        raise QueryError(
            f"collection {collection.name!r} has no full-text field. Declare a field with "
            "fulltext=True in its schema"
        )
    engine: Any = collection._engine.root  # all handles share one index
    with engine.searches_lock:
        index: SearchIndex | None = engine.searches.get(collection._number)
        if index is None or index.fields != declared or index._collection._stale:
            if index is not None:
                index.close()
            own = QueryBase(engine, collection.name)
            index = SearchIndex(own, declared, engine.data_dir and engine.directory)
            engine.searches[collection._number] = index
        return index


def _fulltext_fields(collection: QueryBase) -> list[str]:
    schema = read_metadata(collection).get("schema") or {}
    return [name for name, field in schema.get("fields", {}).items() if field.get("fulltext")]


def drop_index(engine: Any, number: int) -> None:
    """Remove the index of a dropped collection."""
    engine = engine.root
    with engine.searches_lock:
        index = engine.searches.pop(number, None)
        if index is not None:
            index.close()
    if engine.data_dir is not None:
        IndexFiles(engine.directory, number).remove()


def purge_indexes(engine: Any) -> None:
    """Rebuild the open indexes on disk, and remove the others."""
    engine = engine.root
    if engine.data_dir is None or is_replaced(engine):
        return
    with engine.searches_lock:
        indexes = dict(engine.searches)
        for number in indexed_collections(engine.directory) - indexes.keys():
            IndexFiles(engine.directory, number).remove()
    for index in indexes.values():
        index.purge()


def _tantivy() -> Any:
    try:
        import tantivy
    except ImportError:
        raise ConfigError(missing_extra("full-text search", "tantivy", "search")) from None
    return tantivy


def _is_index_error(error: BaseException) -> bool:
    """Whether an error comes from tantivy and indicates corrupt index files.

    This includes its panics, which do not derive from Exception, and excludes VelocityDB's own
    errors.
    """
    if isinstance(error, OSError):
        reraise_interrupt(error)
    if type(error).__module__.startswith("velocity"):
        return False
    return isinstance(error, (ValueError, OSError)) or type(error).__name__ == "PanicException"
