/* names.c: see names.h. */
#include "value/names.h"

#include "value/value.h"
#include "base/xxh3.h"

/* Open addressing, at most half full. A slot is the upper half of the hash, whose low 16 bits are
 * replaced by the number: 0 is an empty slot. */
struct names_table {
    names_table *older;
    uint32_t mask;  /* slots - 1 */
    uint32_t slots[];
};

#define TABLE_SLOTS_MIN 32u
#define NAME_OVERHEAD 256u  /* bytes of a name's entry, its str and their slots in hash tables */

static names_table *table_new(uint32_t slots) {
    names_table *t = calloc(1, sizeof *t + slots * sizeof t->slots[0]);
    if (t) t->mask = slots - 1;
    return t;
}

static uint64_t table_memory(const names_table *t) {
    return sizeof *t + ((uint64_t)t->mask + 1) * sizeof t->slots[0];
}

vel_names *names_new(void) {
    vel_names *n = calloc(1, sizeof *n);
    if (!n) return NULL;
    n->table = table_new(TABLE_SLOTS_MIN);
    if (!n->table) {
        free(n);
        return NULL;
    }
    pthread_mutex_init(&n->lock, NULL);
    n->memory = sizeof *n + table_memory(n->table);
    /* Differs per collection and process, so that names cannot be chosen to collide. */
    n->seed = (uint64_t)(uintptr_t)n * 0x9E3779B97F4A7C15u ^ (uint64_t)clock_monotonic_ns();
    return n;
}

/* The part of the shared budget that a dictionary of this cost takes. One that was read from a file
 * can exceed any limit, and must leave something for the others. */
static uint64_t share_of(uint64_t cost) {
    uint64_t share = cost > NAMES_OWN_BYTES ? cost - NAMES_OWN_BYTES : 0;
    return share < NAMES_SHARED_BYTES / 2 ? share : NAMES_SHARED_BYTES / 2;
}

/* Its bytes are in the entry and in the str. */
static uint64_t cost_of(size_t size) { return NAME_OVERHEAD + 2 * (uint64_t)size; }

static void set_cost(vel_names *n, uint64_t cost) {
    if (n->budget) atomic_add_relaxed(&n->budget->taken, share_of(cost) - share_of(n->cost));
    n->cost = cost;
}

/* Whether the budget allows one more name. Requires: lock. */
static bool can_afford(const vel_names *n, size_t size) {
    uint64_t cost = n->cost + cost_of(size);
    if (!n->budget || cost <= NAMES_OWN_BYTES) return true;
    uint64_t others = atomic_get_relaxed(&n->budget->taken) - share_of(n->cost);
    return others + 2 * (cost - NAMES_OWN_BYTES) <= NAMES_SHARED_BYTES;
}

void names_free(vel_names *n) {
    if (!n) return;
    set_cost(n, 0);
    if (n->drop_shapes) n->drop_shapes(n);
    if (n->drop_objects) n->drop_objects(n);
    for (uint32_t number = 1; number <= n->count; number++) {
        free((void *)(uintptr_t)names_entry(n, number)->bytes);
    }
    for (int i = 0; i < NAMES_CHUNKS; i++) free(n->chunks[i]);
    for (names_table *t = n->table, *older; t; t = older) {
        older = t->older;
        free(t);
    }
    pthread_mutex_destroy(&n->lock);
    free(n);
}

uint64_t names_memory(const vel_names *n) { return atomic_get_relaxed(&n->memory); }

const uint8_t *names_bytes(const vel_names *n, uint32_t number, uint32_t *size) {
    const vel_name *name = names_entry(n, number);
    *size = name->size;
    return vel_likely(name->bytes) ? name->bytes : (const uint8_t *)"";
}

uint32_t names_find(const vel_names *n, const uint8_t *name, size_t size) {
    if (size > NAME_SIZE_MAX) return 0;
    uint64_t hash = xxh3_64(name, size, n->seed);
    const names_table *t = atomic_get_acquire(&n->table);
    uint32_t tag = (uint32_t)(hash >> 32) & 0xFFFF0000u;
    for (uint32_t at = (uint32_t)hash & t->mask;; at = (at + 1) & t->mask) {
        uint32_t slot = atomic_get_acquire(&t->slots[at]);
        if (!slot) return 0;
        if ((slot & 0xFFFF0000u) != tag) continue;
        const vel_name *entry = names_entry(n, slot & 0xFFFF);
        if (entry->size == size && memcmp(entry->bytes, name, size) == 0) return slot & 0xFFFF;
    }
}

static void table_put(names_table *t, uint64_t hash, uint32_t number) {
    uint32_t at = (uint32_t)hash & t->mask;
    while (t->slots[at]) at = (at + 1) & t->mask;
    atomic_set_release(&t->slots[at], ((uint32_t)(hash >> 32) & 0xFFFF0000u) | number);
}

/* Requires: lock. */
static vel_status table_grow(vel_names *n) {
    names_table *t = table_new((n->table->mask + 1) * 2);
    if (!t) return VEL_E_NOMEM;
    for (uint32_t number = 1; number <= n->count; number++) {
        const vel_name *name = names_entry(n, number);
        if (name->bytes) table_put(t, xxh3_64(name->bytes, name->size, n->seed), number);
    }
    t->older = n->table;
    atomic_set_relaxed(&n->memory, n->memory + table_memory(t));
    atomic_set_release(&n->table, t);
    return VEL_OK;
}

/* Allocate the entries up to `number`. Requires: lock. */
static vel_status reserve_entries(vel_names *n, uint32_t number) {
    int top = 31 - __builtin_clz(number - 1 + (1u << NAMES_CHUNK_BITS));
    for (int bits = NAMES_CHUNK_BITS; bits <= top; bits++) {
        vel_name **chunk = &n->chunks[bits - NAMES_CHUNK_BITS];
        if (*chunk) continue;
        *chunk = calloc((size_t)1 << bits, sizeof **chunk);
        if (!*chunk) return VEL_E_NOMEM;
        atomic_set_relaxed(&n->memory, n->memory + ((uint64_t)sizeof **chunk << bits));
    }
    return VEL_OK;
}

vel_status names_assign(vel_names *n, uint32_t number, const uint8_t *name, size_t size) {
    if ((n->added + 1) * 2 > n->table->mask && table_grow(n) != VEL_OK) return VEL_E_NOMEM;
    uint8_t *bytes = reserve_entries(n, number) ? NULL : malloc(size ? size : 1);
    if (!bytes) return VEL_E_NOMEM;
    memcpy(bytes, name, size);
    if (size == 3 && !memcmp(name, "_id", 3)) atomic_set_relaxed(&n->has_id, true);
    bool fills_gap = number <= n->extent;
    vel_name *entry = names_entry(n, number);
    entry->bytes = bytes;
    entry->size = (uint32_t)size;
    entry->late = fills_gap && n->read_only;
    /* 16 approximates malloc's overhead. */
    atomic_set_relaxed(&n->memory, n->memory + size + 16);
    set_cost(n, n->cost + cost_of(size));
    if (number > n->count) atomic_set_release(&n->count, number);
    if (fills_gap) __atomic_fetch_add(&n->restored, 1, __ATOMIC_RELEASE);
    else atomic_set_release(&n->extent, number);
    atomic_set_release(&n->added, n->added + 1);
    table_put(n->table, xxh3_64(name, size, n->seed), number);
    atomic_set_release(&n->findable, n->added);
    names_skip_to(n, number);
    return VEL_OK;
}

void names_skip_to(vel_names *n, uint32_t number) {
    if (number > n->extent) atomic_set_release(&n->extent, number);
    if (number == NAMES_MAX) atomic_set_release(&n->sealed, true);
}

bool name_can_have_number(const uint8_t *name, size_t size) {
    return size <= NAME_SIZE_MAX && !(size && *name == '$');
}

/* Add a name, or else seal the dictionary. Requires: lock; the name is new. */
static vel_status append(vel_names *n, const uint8_t *name, size_t size, uint32_t *number) {
    if (n->sealed || !can_afford(n, size)) {
        names_skip_to(n, NAMES_MAX);
        return VEL_OK;
    }
    vel_status status = names_assign(n, n->extent + 1, name, size);
    if (!status) *number = n->extent;
    return status;
}

vel_status names_add(vel_names *n, const uint8_t *name, size_t size, uint32_t *number) {
    bool sealed = names_sealed(n);
    *number = names_find(n, name, size);
    if (*number || n->read_only || sealed || !name_can_have_number(name, size)) return VEL_OK;
    leaf_lock(&n->lock);
    *number = names_find(n, name, size);
    vel_status status = *number ? VEL_OK : append(n, name, size, number);
    pthread_mutex_unlock(&n->lock);
    return status;
}

void names_reuse_gaps(vel_names *n) {
    if (n->sealed && n->seal_use != NAME_ERASED) return;
    n->extent = n->count;
    n->sealed = false;
    n->seal_use = NAME_KEPT;
    n->erased = 0;
}
