/* write.h: one operation of a batch, as engine_apply takes it (apply.h).
 *
 * Threads: plain data of the caller.
 */
#ifndef VEL_WRITE_H
#define VEL_WRITE_H

#include "db/collection.h"

typedef enum {
    WRITE_PUT = 1, WRITE_MERGE, WRITE_DELETE, WRITE_CHECK, WRITE_UNCHANGED,
    WRITE_FILL, /* store a document as its schema wants it; nothing when it is so or absent */
    WRITE_RECORD  /* store `body`, which is a whole record, as it is: with its version and times */
} vel_write_kind;
typedef enum {
    REQUIRE_NONE, REQUIRE_ABSENT, REQUIRE_PRESENT,
    REQUIRE_PRESENT_OR_SKIP, /* with WRITE_IF_STAMP: skip the operation if the document is gone */
    REQUIRE_UNWRITTEN        /* with WRITE_UNCHANGED: expiry and eviction do not count */
} vel_require;
enum {
    WRITE_KEEP_EXPIRY = 1,   /* a present document keeps its expiry */
    WRITE_IF_VERSION = 2,    /* must be present with expected_version */
    WRITE_IF_MATCHES = 4,    /* must be present and match body `expected` */
    WRITE_IF_STAMP = 8,      /* expected_stamp: the record's before the batch, 0: absent; for
                              * WRITE_UNCHANGED a change_count */
    WRITE_IF_EXPIRY = 16,    /* the record's expiry is expected_stamp, passed or not */
    WRITE_AUTOMATIC = 32,    /* a removal by expiry or eviction: a condition that fails skips only
                              * this operation, and REQUIRE_UNWRITTEN ignores it */
    WRITE_NO_DEFAULTS = 64,  /* fields that are missing stay so, or are refused as required */
    WRITE_NEW_STAMP = 128    /* of a WRITE_RECORD: its time of change is that of the batch */
};

/* One operation of a batch. It is plain data. The caller sets times and ids, because engine_apply
 * uses no clock and no random numbers. */
typedef struct vel_write {
    vel_collection *collection;
    uint64_t hash;                 /* engine_hash of the id */
    const uint8_t *id, *body, *expected;  /* bytes owned by the caller for the call */
    uint32_t id_size, body_size, expected_size;
    uint8_t kind, require, flags;
    uint8_t existed;               /* out: the document was present (before this operation) */
    uint64_t expected_version;
    int64_t expected_stamp;
    int64_t expiry;                /* absolute, ns; 0: none */
    uint64_t version;              /* out: the version after, 0 for deletes and checks */
} vel_write;

/* Begin an operation without conditions, fields and expiry. (Field by field: compilers clear a
 * struct of this size by an instruction that takes longer than the stores.) */
VEL_INLINE void write_begin(vel_write *w, vel_collection *c, uint64_t hash, const void *id,
                            size_t id_size, uint8_t kind, uint8_t require) {
    w->collection = c;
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
