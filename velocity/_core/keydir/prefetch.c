/* prefetch.c: see prefetch.h. */
#include "keydir/prefetch.h"

#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "keydir/read.h"

#define CAPACITY_SHARE 4u  /* of the memory that tables can always use */
#define PAGE_KEYS 350u     /* approximate keys in a leaf of the keydir */
#define STEP_TAGS 256u     /* per acquisition of commit_lock */

uint64_t prefetch_capacity(const vel_engine *e) {
    uint64_t capacity = cache_budget(&e->cache) / EVICT_SHARE / CAPACITY_SHARE / COLD_ENTRY_BYTES;
    return capacity < STEP_TAGS ? STEP_TAGS : capacity;
}

bool prefetch_saves_reads(const vel_engine *e, const vel_collection *c, uint64_t count) {
    epoch_slot *pin = epoch_pin_take();
    const vel_partitions *p = atomic_get_acquire(&c->partitions);
    bool sparse = p && atomic_get_relaxed(&p->sparse);
    epoch_pin_give(pin);
    return sparse && !atomic_get_relaxed(&e->keyspaces.packed_memory) &&
           count * PAGE_KEYS >= collection_count(c);
}

size_t prefetch_sort(radix_item *items, radix_item *spare, size_t count) {
    for (size_t i = 0; i < count; i++) items[i].key = table_tag(items[i].key);
    return radix_sort_unique(items, spare, count);
}

void prefetch_tags(vel_engine *e, vel_collection *c, const radix_item *tags, size_t count) {
    vel_error error;
    bool proceeds = true;
    for (size_t at = 0; proceeds && at < count; at += STEP_TAGS) {
        size_t step = count - at < STEP_TAGS ? count - at : STEP_TAGS;
        if (at) background_yield();
        commit_lock_take(&e->commit_lock);
        proceeds = !engine_readable(e, c) && partitions_load_by_tag(e, c);
        if (proceeds) {
            evict_if_needed(e);
            proceeds = !partitions_fault_in_tags(e, c, tags + at, step, &error);
        }
        commit_lock_release(&e->commit_lock);
    }
}
