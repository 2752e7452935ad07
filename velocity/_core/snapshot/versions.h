/* versions.h: the replaced records of one collection, which all of its snapshots share.
 *
 * Each version has a serial, in the order of retention. A snapshot's *horizon* consists of the next
 * serial and the highest commit timestamp when it was opened. It sees the first version of an id
 * that was retained since then and whose timestamp is not higher. If there is none, it sees the
 * live record unless that has a higher timestamp. An insert therefore needs no version.
 *
 * A write can also have a timestamp within a horizon: a copied document keeps its own, and the
 * clock can be set back. Such a write is preceded by a *marker*, a version that stands for absence
 * and is within every horizon.
 *
 * Threads: the lock of the snapshot list, unless stated otherwise. Only `next` ever changes in a
 * version, and it is not freed while a snapshot sees it.
 */
#ifndef VEL_VERSIONS_H
#define VEL_VERSIONS_H

#include "db/block.h"

#define MARKER_STAMP INT64_MIN

typedef struct { uint64_t serial; int64_t stamp; } vel_horizon;
typedef struct { uint64_t hash; const uint8_t *bytes; uint32_t size; } hashed_id;

typedef struct vel_version {
    struct vel_version *next;  /* the next older one in its bucket */
    uint64_t serial, hash;
    int64_t stamp;
    vel_segment *segment;      /* has the record, and is retained; NULL for a copy or a marker */
    uint32_t size;             /* of `data` */
    uint16_t id_at, id_size;
    uint8_t data[];            /* the record; or its block's header and the id */
} vel_version;

typedef struct { uint64_t serial; vel_version *version; /* NULL: removed */ } journal_item;

typedef struct vel_versions {
    journal_item *journal;     /* by serial */
    size_t used, capacity;     /* items of the journal; `capacity` is a power of two */
    vel_version **buckets;     /* [capacity] */
    uint64_t count, bytes;     /* of the versions */
    uint64_t logged;           /* those with a segment */
} vel_versions;

VEL_INLINE hashed_id version_id(const vel_version *v) {
    return (hashed_id){v->hash, v->data + v->id_at, v->id_size};
}
VEL_INLINE bool version_is_marker(const vel_version *v) { return v->stamp == MARKER_STAMP; }
/* Get the record of a version. One in the log is read into *cold, replacing its contents. Returns
 * VEL_OK; VEL_NOT_FOUND for a marker; VEL_BUSY if the mode forbids the read; VEL_E_*. No lock. */
vel_status version_record(const vel_version *v, call_mode mode, vel_buffer *cold,
                          const uint8_t **record, vel_error *error);

/* The version of an id that a horizon sees, or NULL. `x` may be NULL. */
const vel_version *versions_find(const vel_versions *x, vel_horizon h, hashed_id id);
VEL_INLINE bool versions_is_seen(const vel_versions *x, vel_horizon h, const vel_version *v) {
    return v->stamp <= h.stamp && versions_find(x, h, version_id(v)) == v;
}
/* Append the address of each version with a hash that a horizon sees. VEL_OK or VEL_E_NOMEM. */
vel_status versions_find_hash(const vel_versions *x, vel_horizon h, uint64_t hash, vel_buffer *out);
/* The position in the journal of the first item with this serial or a later one. */
size_t versions_seek(const vel_versions *x, uint64_t serial);

/* Add a copy of a record. Both functions return VEL_OK or VEL_E_NOMEM. */
vel_status versions_add_copy(vel_snapshot_list *list, vel_versions **x, uint64_t hash,
                             const uint8_t *record);
/* Add a reference to a record in a segment, or a marker. */
vel_status versions_add_reference(vel_snapshot_list *list, vel_versions **x, hashed_id id,
                                  int64_t stamp, vel_segment *segment, uint64_t header);
/* Free a few hundred versions from *serial to below `end`, and advance *serial. Those that the
 * horizon `older` or earlier ones may see stay. Frees an empty *x. Returns whether a segment has
 * lost its last version. */
bool versions_sweep(vel_snapshot_list *list, vel_versions **x, const vel_horizon *older,
                    uint64_t *serial, uint64_t end);

#endif
