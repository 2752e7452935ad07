/* names.h: the name dictionary, which maps a collection's field names to numbers.
 *
 * A field name of a collection, at any depth, is assigned a number when it is first encoded: 1, 2,
 * 3, ... Records store the number. Once the numbers or the budget are exhausted, the dictionary is
 * *sealed*, and all other names are inline. A name thus has one encoding, so values can be compared
 * by their numbers. The first frame that may use a name also writes it to the log
 * (write/defines.h).
 *
 * A number without a name is a *gap*. Sealing skips the remaining numbers, and a dictionary that is
 * read from a file lacks the erased names (name_use.h).
 *
 * Threads: any number of lock-free readers. Adding a name takes `lock`. Once a name is published
 * its bytes and number never change, and its entry does not move until names_free. The names_*
 * functions do not need the GIL. The pynames_* functions (pynames.h) require an attached thread
 * state and cache one interned str per name.
 *
 * Ordering: a new entry is released by `count`, `extent` and `added`, then by its slot, then by
 * `findable`, and readers acquire one of them or a record that has the number. `sealed` is released
 * last, so a lookup after it is final. A cached number changes once, from 0, and is only compared,
 * so it is relaxed. Paths, filters and programs release theirs with `names_seen`.
 */
#ifndef VEL_NAMES_H
#define VEL_NAMES_H

#include "base/base.h"

#define NAMES_MAX 65535    /* the highest number; this limit never changes */
#define NAMES_CHUNK_BITS 4 /* the first chunk holds 16 names; each later one doubles */
#define NAMES_CHUNKS 13    /* 16 * (2^13 - 1) >= NAMES_MAX */

/* The state of a name in the files of its collection. See name_use.h. */
typedef enum { NAME_KEPT, NAME_UNUSED, NAME_ERASING, NAME_ERASED } name_use;

typedef struct {
    const uint8_t *bytes;  /* owned; NULL: a gap */
    uint32_t size;         /* bytes, at most NAME_SIZE_MAX */
    uint8_t use;           /* name_use; atomic */
    bool late;             /* it has filled a gap of a read-only dictionary */
    void *object;          /* pynames.c's str, published once (release); NULL until needed */
} vel_name;

/* The memory that the dictionaries of a database share. Each has NAMES_OWN_BYTES to itself, and may
 * take up to half of what the others leave of NAMES_SHARED_BYTES. Zeroed: none is taken. */
typedef struct { uint64_t taken; /* atomic */ } names_budget;
#define NAMES_OWN_BYTES ((uint64_t)32 << 10)
#define NAMES_SHARED_BYTES ((uint64_t)4 << 20)

/* The hash table of names. Growing replaces it; the old table is kept for concurrent readers. */
typedef struct names_table names_table;

/* Only name*.c and pynames.c use the fields. They are here so that hot lookups can be inlined. */
typedef struct vel_names {
    uint32_t count;                 /* the highest number that has a name; release */
    uint32_t extent;                /* the highest number that is assigned or a gap; release */
    uint32_t added;                 /* names published; release */
    uint32_t findable;              /* names that names_find is guaranteed to find; release */
    uint32_t unused, erased;        /* atomic: how many have this name_use, including the seal */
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
    names_budget *budget;           /* borrowed; NULL: only the numbers limit it */
    uint64_t cost;                  /* bytes that it counts for in a budget; lock */
    uint32_t restored;              /* atomic: see names_restored */
    uint8_t seal_use;               /* name_use; atomic */
    bool sealed;                    /* release */
    bool read_only;                 /* another engine assigns the numbers: only names_read adds */
    bool is_legacy;                 /* atomic */
    bool has_id;                    /* atomic; never cleared */
} vel_names;

/* Whether "_id" has been one of the names. If not, no encoded document has such a field. */
VEL_INLINE bool names_has_id(const vel_names *n) { return atomic_get_relaxed(&n->has_id); }

/* Whether it rejects the native types (value.h), as most legacy collections do (db/catalog.h). */
VEL_INLINE bool names_is_legacy(const vel_names *n) { return atomic_get_acquire(&n->is_legacy); }
VEL_INLINE void names_set_legacy(vel_names *n, bool is_legacy) {
    atomic_set_release(&n->is_legacy, is_legacy);
}

/* The end of each message about a value that such a dictionary rejects. */
#define LEGACY_PROBLEM \
    "the collection stores no decimals, dates or naive datetimes. Convert the value, or convert " \
    "a collection of an earlier release with migrate_types()"

/* Returns NULL if out of memory. The caller frees the result with names_free. */
vel_names *names_new(void);
/* Requires: no reader left, and an attached thread state if it has cached str objects. NULL is
 * allowed. */
void names_free(vel_names *n);

/* The highest number that a record can have (acquire). */
VEL_INLINE uint32_t names_count(const vel_names *n) { return atomic_get_acquire(&n->count); }
/* Like names_count, including the gaps after the last name. It is NAMES_MAX once sealed. */
VEL_INLINE uint32_t names_extent(const vel_names *n) { return atomic_get_acquire(&n->extent); }
/* Whether a name that names_find does not find after this call is inline. */
VEL_INLINE bool names_sealed(const vel_names *n) { return atomic_get_acquire(&n->sealed); }
/* Increases when a gap is filled or an erased name is used again: earlier copies lack that name. */
VEL_INLINE uint32_t names_restored(const vel_names *n) { return atomic_get_acquire(&n->restored); }
VEL_INLINE bool names_any_late(const vel_names *n) { return n->read_only && names_restored(n); }
/* The number of names. */
VEL_INLINE uint32_t names_added(const vel_names *n) { return atomic_get_acquire(&n->added); }
/* The number of names that names_find is guaranteed to find from now on. A name is counted by
 * names_added slightly before it can be found. To repeat a lookup only when there are new names,
 * read this count before the lookup and compare it with names_added later. */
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
/* Whether a number (1 or more) has a name. Requires: no other thread is filling that gap. */
VEL_INLINE bool names_has(const vel_names *n, uint32_t number) {
    return number <= names_count(n) && names_entry(n, number)->bytes;
}
/* The bytes of name `number` (1..count). A gap has none. */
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
/* Find a name, or add it. *number is 0 if the dictionary is sealed or read-only, or if the name
 * cannot have a number: then write the name inline. Requires: the bytes are UTF-8. Returns VEL_OK
 * or VEL_E_NOMEM. */
vel_status names_add(vel_names *n, const uint8_t *name, size_t size, uint32_t *number);
/* Whether a name gets a number unless the dictionary is sealed. */
bool name_can_have_number(const uint8_t *name, size_t size);
/* Free the gaps after the last name for new names, unless a record may have inline names in their
 * place. Requires: the dictionary was just read from the files, and is not shared yet. */
void names_reuse_gaps(vel_names *n);

/* For name*.c. Both require `lock`. */

/* Give a new name a number that has none. Returns VEL_OK or VEL_E_NOMEM. */
vel_status names_assign(vel_names *n, uint32_t number, const uint8_t *name, size_t size);
/* Make the unassigned numbers up to `number` gaps. NAMES_MAX seals the dictionary. */
void names_skip_to(vel_names *n, uint32_t number);

#endif
