/* read_batch.c: see read_batch.h. */
#include "keydir/read_batch.h"

#include "keydir/lookup.h"
#include "keydir/partition.h"
#include "keydir/read_sorted.h"

#define RECORD_MAX 16384u  /* bytes; larger records share no read, and would prolong the pin */

typedef struct {
    vel_engine *e;
    vel_collection *c;
    vel_key **keys;
    size_t count;
    vel_buffer *arena;
    read_options options;
    uint64_t headers[READ_BATCH_KEYS];  /* of each key, as keydir_lookup_many returns them */
    const radix_item *next;             /* the address that is being read, and its key's index */
    bool looked_up;                     /* some headers are not from the table */
    bool scattered;                     /* most records needed a read of their own */
} batch;

/* The result of keydir_lookup_many, from the table. *missing: the table cannot provide it. */
static uint64_t probe_table(const batch *b, uint64_t hash, bool *missing) {
    table_probe probe;
    uint32_t position;
    uint64_t seen_seq = partitions_seq(b->c);
    table_probe_begin(&b->c->table, hash, &probe);
    vel_ref ref = table_probe_next(&probe, &position);
    bool shared = ref && table_probe_next(&probe, &position);
    *missing = !partitions_probe_complete(b->c, hash, seen_seq, ref != 0);
    if (*missing || shared) return LOOKUP_UNDECIDED;
    if (!ref) return LOOKUP_ABSENT;
    uint64_t header = block_header(slab_at(&b->e->slab, ref));
    return header & BLOCK_COLD ? header : LOOKUP_UNDECIDED;
}

/* All probes precede the run view, as lookup.h requires. */
static void find_headers(batch *b) {
    uint64_t hashes[READ_BATCH_KEYS], found[READ_BATCH_KEYS];
    size_t positions[READ_BATCH_KEYS], count = 0;
    for (size_t i = 0; i < b->count; i++) {
        bool missing;
        if (b->options.admission && engine_evicts(b->e))
            cache_prefetch(&b->e->cache, b->keys[i]->hash);
        b->headers[i] = probe_table(b, b->keys[i]->hash, &missing);
        hashes[count] = b->keys[i]->hash;
        positions[count] = i;
        count += missing;
    }
    /* Runs that are not packed are read faster with the page cache of the keyspaces' reader. */
    if (!count || !atomic_get_relaxed(&b->e->keyspaces.packed_memory) ||
        partitions_rebuilding(b->c) || !partitions_count_lookups(b->e, b->c, count))
        return;
    keydir_lookup_many(b->e, b->c, hashes, count, found);
    b->looked_up = true;
    for (size_t i = 0; i < count; i++) b->headers[positions[i]] = found[i];
}

static bool is_record_of(const vel_engine *e, const vel_key *key, const uint8_t *record) {
    return key->id ? record_has_id(record, key->id, key->id_size)
                   : engine_hash(e, record_id(record), record_id_size(record)) == key->hash;
}

/* A logged_visit. The record may be that of another id with the same tag. */
static vel_status copy_if_match(void *context, const uint8_t *record, uint64_t header) {
    (void)header;
    batch *b = context;
    vel_key *key = b->keys[b->next++->value];
    if (!is_record_of(b->e, key, record) ||
        engine_is_expired_at(b->e, record_expiry(record), b->options.at))
        return VEL_OK;
    key->at = b->arena->size + 1;
    return record_append(b->arena, record);
}

static vel_status read_records(batch *b, vel_error *error) {
    radix_item order[READ_BATCH_KEYS], spare[READ_BATCH_KEYS];
    uint64_t addresses[READ_BATCH_KEYS];
    read_sizes sizes = {0};
    size_t count = 0;
    for (size_t i = 0; i < b->count; i++) {
        uint64_t header = b->headers[i];
        if (!(header & BLOCK_COLD)) continue;
        if (block_bytes(header) > RECORD_MAX) {
            b->headers[i] = LOOKUP_UNDECIDED;
            continue;
        }
        order[count++] = (radix_item){header & BLOCK_ADDRESS, i};
        sizes.count++;
        sizes.bytes += block_bytes(header);
        if (sizes.largest < block_bytes(header)) sizes.largest = block_bytes(header);
    }
    radix_sort(order, spare, count);
    for (size_t i = 0; i < count; i++) addresses[i] = order[i].key;
    b->next = order;
    vel_status status = read_sorted(b->e, addresses, count, &sizes, copy_if_match, b, error);
    b->next = NULL;
    b->scattered = sizes.reads > (count + 1) / 2;
    return status;
}

/* Offer the documents that were read to the table and the cache. Requires: not pinned. */
static void admit_records(const batch *b, uint64_t changes) {
    for (size_t i = 0; i < b->count; i++) {
        const vel_key *key = b->keys[i];
        if (!key->at) continue;
        uint64_t pointer = b->headers[i] & BLOCK_LOG_POINTER;
        vel_buffer pointers = {.data = (uint8_t *)&pointer, .size = sizeof pointer};
        if (b->looked_up) partitions_offer(b->e, b->c, key->hash, &pointers, changes);
        engine_admit(b->e, b->c, key->hash, b->headers[i], b->arena->data + key->at - 1);
    }
}

vel_status read_batch(vel_engine *e, vel_collection *c, vel_key **keys, size_t *count,
                      read_options options, vel_buffer *arena, vel_error *error) {
    batch b = {.e = e, .c = c, .keys = keys, .count = *count, .arena = arena, .options = options};
    epoch_slot *pin = epoch_pin_take();
    uint64_t changes = collection_changes(c), misses = 0;
    vel_status status = engine_readable(e, c);
    if (!status) {
        find_headers(&b);
        status = read_records(&b, error);
    }
    epoch_pin_give(pin);
    if (status) return status;
    if (options.admission == ADMIT_ALL || (options.admission == ADMIT_SCATTERED && b.scattered))
        admit_records(&b, changes);
    *count = 0;
    for (size_t i = 0; i < b.count; i++) {
        misses += keys[i]->at != 0;
        if (b.headers[i] == LOOKUP_UNDECIDED) keys[(*count)++] = keys[i];
    }
    engine_count_reads(e, &(read_counts){.misses = misses});
    return VEL_OK;
}
