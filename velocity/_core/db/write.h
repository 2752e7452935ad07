/* write.h: one operation of a batch, the input of engine_apply (apply.h).
 *
 * Threads: plain data, owned by the caller.
 */
#ifndef VEL_WRITE_H
#define VEL_WRITE_H

#include "db/collection.h"

typedef enum {
    WRITE_PUT = 1, WRITE_MERGE, WRITE_DELETE, WRITE_CHECK, WRITE_UNCHANGED,
    WRITE_FILL,  /* make a document conform to its schema; no-op if it does or is absent */
    WRITE_RECORD,  /* store `body`, a complete record, unchanged, including version and times */
    WRITE_EDIT,  /* apply `body`, an edit program that edits_covered accepts (value/edit.h) */
    /* The rest are only for jobs_commit (queue/events.h). Their two arguments are in
     * expected_stamp and expected_version. */
    WRITE_DONE,    /* complete a job and merge `body`: its token, and the time to keep it */
    WRITE_ENQUEUE  /* put the job `body`, also if its id exists: its `at` and its `ttl` */
} vel_write_kind;
typedef enum {
    REQUIRE_NONE, REQUIRE_ABSENT, REQUIRE_PRESENT,
    /* With WRITE_IF_STAMP: skip the operation if the document is absent. */
    REQUIRE_PRESENT_OR_SKIP,
    REQUIRE_UNWRITTEN,       /* with WRITE_UNCHANGED: expiry and eviction do not count */
    /* Like REQUIRE_PRESENT_OR_SKIP. `expected` is the document's record, as it was while the
     * collection's change_count was expected_version. It saves reading a cold record again. */
    REQUIRE_KNOWN
} vel_require;
enum {
    WRITE_KEEP_EXPIRY = 1,   /* an existing document keeps its expiry */
    WRITE_IF_VERSION = 2,    /* must be present with expected_version */
    WRITE_IF_MATCHES = 4,    /* must be present and match body `expected` */
    /* expected_stamp is the record's timestamp before the batch (0: absent), or a change_count for
     * WRITE_UNCHANGED. */
    WRITE_IF_STAMP = 8,
    WRITE_IF_EXPIRY = 16,    /* the record's expiry must equal expected_stamp, expired or not */
    /* A removal by expiry or eviction: a failed condition skips only this operation, and
     * REQUIRE_UNWRITTEN ignores it. */
    WRITE_AUTOMATIC = 32,
    WRITE_NO_DEFAULTS = 64,  /* apply no defaults; a missing required field is rejected */
    WRITE_NEW_STAMP = 128    /* with WRITE_RECORD: use the batch's timestamp as the update time */
};

/* One operation of a batch. The caller supplies times and ids, because engine_apply uses neither
 * the clock nor random numbers. */
typedef struct vel_write {
    vel_collection *collection;
    /* The result of collection_name when the caller found the collection. The operation fails if
     * the collection has another name when it commits. NULL, for the engine's own writes: any. */
    const char *name;
    uint64_t hash;                 /* engine_hash of the id */
    const uint8_t *id, *body, *expected;  /* owned by the caller; valid during the call */
    uint32_t id_size, body_size, expected_size;
    uint8_t kind, require, flags;
    uint8_t existed;               /* out: the document was present before this operation */
    uint64_t expected_version;
    int64_t expected_stamp;
    int64_t expiry;                /* absolute, ns; 0: none */
    uint64_t version;              /* out: the new version; 0 for deletes and checks */
    uint64_t checksum_change;      /* out, in tracked collections (write/replica.h) */
} vel_write;

/* Initialize an operation with no conditions, fields or expiry. It assigns each member, because
 * compilers clear a struct of this size with an instruction that is slower than the stores. */
VEL_INLINE void write_begin(vel_write *w, vel_collection *c, const char *name, uint64_t hash,
                            const void *id, size_t id_size, uint8_t kind, uint8_t require) {
    w->collection = c;
    w->name = name;
    w->hash = hash;
    w->id = id;
    w->body = w->expected = NULL;
    w->id_size = (uint32_t)id_size;
    w->body_size = w->expected_size = 0;
    w->kind = kind;
    w->require = require;
    w->flags = w->existed = 0;
    w->expected_version = w->version = 0;
    w->expected_stamp = w->expiry = 0;
}

#endif
