/* names.h: the name dictionary, which maps a collection's field names to numbers.
 *
 * Every field name of a collection, at any depth, is assigned a number when it is first encoded: 1,
 * 2, 3, ... up to NAMES_MAX. Records store the number. A number is never reclaimed. The first frame
 * that may use a name also writes it to the log, as a DEFINE operation
 * (vel_collection.names_logged).
 *
 * Threads: any number of lock-free readers. Adding a name takes `lock`. Once a name is published
 * its bytes and number never change, and its entry does not move until names_free. The names_*
 * functions do not need the GIL. The pynames_* functions (pynames.h) require an attached thread
 * state and cache one interned str per name.
 *
 * Ordering: a new entry is released by `count`, then by its slot, then by `findable`, and readers
 * acquire one of them or a record that has the number. A cached number changes once, from 0, and is
 * only compared, so it is relaxed. Paths, filters and programs release theirs with `names_seen`.
 */
#ifndef VEL_NAMES_H
#define VEL_NAMES_H

#include "base/base.h"

#define NAMES_MAX 65535    /* names per collection; this limit never changes */
#define NAMES_CHUNK_BITS 4 /* the first chunk holds 16 names; each later one doubles */
#define NAMES_CHUNKS 13    /* 16 * (2^13 - 1) >= NAMES_MAX */

typedef struct {
    const uint8_t *bytes;  /* owned */
    uint32_t size;         /* bytes, at most NAME_SIZE_MAX */
    void *object;          /* pynames.c's str, published once (release); NULL until needed */
} vel_name;

/* The hash table of names. Growing replaces it; the old table is kept for concurrent readers. */
typedef struct names_table names_table;

/* Only names.c and pynames.c use the fields. They are here so that hot lookups can be inlined. */
typedef struct vel_names {
    uint32_t count;                 /* names published; release */
    uint32_t findable;              /* names that names_find is guaranteed to find; release */
    vel_name *chunks[NAMES_CHUNKS]; /* each is published before a count that covers it */
    names_table *table;             /* keyed by bytes; release */
    uint64_t seed;                  /* for hashing names */
    uint64_t memory;                /* bytes; written under lock, read relaxed */
    pthread_mutex_t lock;           /* guards adding names and objects; a leaf lock */
    struct pynames_table *objects;  /* keyed by str object; pynames.c */
    struct vel_shape *shapes;       /* GIL; pyshape.c */
    /* Set together with `objects` and `shapes`. names_free calls them. */
    void (*drop_objects)(struct vel_names *n);
    void (*drop_shapes)(struct vel_names *n);
    bool read_only;                 /* another engine assigns the numbers: only names_read adds */
    bool native_types;              /* atomic; never cleared */
} vel_names;

/* Whether values of the native types (value.h) may be encoded with this dictionary. */
VEL_INLINE bool names_native_types(const vel_names *n) {
    return atomic_get_acquire(&n->native_types);
}
VEL_INLINE void names_enable_native_types(vel_names *n) {
    atomic_set_release(&n->native_types, true);
}

/* Returns NULL if out of memory. The caller frees the result with names_free. */
vel_names *names_new(void);
/* Requires: attached thread state (drops cached str objects), no reader left. NULL is allowed. */
void names_free(vel_names *n);

/* The highest number in use (acquire). */
VEL_INLINE uint32_t names_count(const vel_names *n) { return atomic_get_acquire(&n->count); }
/* The number of names that names_find is guaranteed to find from now on. A name is counted by
 * names_count slightly before it can be found. To repeat a lookup only when there are new names,
 * read this count before the lookup and compare it with names_count later. */
VEL_INLINE uint32_t names_findable(const vel_names *n) {
    return atomic_get_acquire(&n->findable);
}
/* Memory used, in bytes. */
uint64_t names_memory(const vel_names *n);

/* The entry of name `number`. Requires: 1 <= number <= an earlier result of names_count. */
VEL_INLINE vel_name *names_entry(const vel_names *n, uint32_t number) {
    if (vel_likely(number <= 1u << NAMES_CHUNK_BITS)) return &n->chunks[0][number - 1];
    uint32_t position = number - 1 + (1u << NAMES_CHUNK_BITS);
    int top = 31 - __builtin_clz(position);
    return &n->chunks[top - NAMES_CHUNK_BITS][position - (1u << top)];
}
/* The bytes of name `number` (1..count). */
const uint8_t *names_bytes(const vel_names *n, uint32_t number, uint32_t *size);
/* Find a name's number; 0 when it has none. */
uint32_t names_find(const vel_names *n, const uint8_t *name, size_t size);
/* Cache the result of names_find in an atomic that threads share. It never stores 0, because
 * another thread may have found the name since this lookup. */
VEL_INLINE void names_resolve(const vel_names *n, const uint8_t *name, size_t size,
                              uint32_t *cached) {
    uint32_t number = atomic_get_relaxed(cached) ? 0 : names_find(n, name, size);
    if (number) atomic_set_relaxed(cached, number);
}
/* Find a name, or add it. *number is 0 when all numbers are used, the names are read-only, or the
 * name is longer than NAME_SIZE_MAX: then write the name inline. Requires: the bytes are UTF-8.
 * Returns VEL_OK or VEL_E_NOMEM. */
vel_status names_add(vel_names *n, const uint8_t *name, size_t size, uint32_t *number);

/* DEFINE payload := u32 first number, u32 count, count times (u8 size, bytes). Appends names
 * first..first+count-1 to *out. Requires: they exist. Returns VEL_OK or VEL_E_NOMEM. */
vel_status names_write(const vel_names *n, uint32_t first, uint32_t count, vel_buffer *out);
/* Apply a DEFINE payload. Existing names must have the same bytes. New names must have the next
 * numbers, be UTF-8, and differ from all others. Up to 7 bytes of padding may follow, which
 * segment.c has checked. Returns VEL_OK, VEL_E_NOMEM, or VEL_E_CORRUPT; in the last case the names
 * before the invalid one remain applied. */
vel_status names_read(vel_names *n, const uint8_t *payload, size_t size);

#endif
