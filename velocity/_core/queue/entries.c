/* entries.c: see entries.h. */
#include "queue/entries.h"

#define ENTRIES_SHORT 1024u  /* that a scan may examine if it must not block */

bool text_part_open(text_part *part, value_parts text) {
    vel_buffer key;
    buffer_borrow(&key, part->bytes, sizeof part->bytes);
    bool fits = text.kind == KIND_STRING && text.size <= (PART_SIZE_MAX - 2) / 2 &&
                !value_key_text(KEY_STRING, text.data, text.size, PART_SIZE_MAX, &key);
    part->key = (job_bytes){part->bytes, key.size};
    return fits;
}

/* Scan from the key s->from to the last entry that begins with the key s->to. */
static void open_bounds(entries *s, vel_index *ix, size_t from_size, size_t to_size) {
    memset(s->to + to_size, 0xFF, INDEX_AFTER);
    index_cursor_open(&s->cursor, ix, s->from, (uint32_t)from_size, s->to,
                      (uint32_t)to_size + INDEX_AFTER, false);
    s->prefix_size = from_size;
    s->examined = 0;
}

void entries_open(entries *s, vel_index *ix, job_bytes prefix) {
    memcpy(s->from, prefix.at, prefix.size);
    memcpy(s->to, prefix.at, prefix.size);
    open_bounds(s, ix, prefix.size, prefix.size);
}

static size_t write_bound(uint8_t *to, job_bytes prefix, int64_t number) {
    vel_buffer key;
    buffer_borrow(&key, memcpy(to, prefix.at, prefix.size), INDEX_KEY_MAX);
    key.size = prefix.size;
    (void)value_key_int(number, INDEX_KEY_MAX, &key);  /* cannot fail: it fits */
    return key.size;
}

void entries_open_range(entries *s, vel_index *ix, job_bytes prefix, int64_t low, int64_t high) {
    open_bounds(s, ix, write_bound(s->from, prefix, low), write_bound(s->to, prefix, high));
}

size_t state_part_write(uint8_t *to, const char *state) {
    size_t size = strlen(state) + 2;
    to[0] = KEY_STRING;
    memcpy(to + 1, state, size - 1);  /* a key ends with a 0, too */
    return size;
}

void entries_open_state(entries *s, vel_queue *q, const char *state, job_bytes topic) {
    uint8_t prefix[INDEX_KEY_MAX];
    size_t size = state_part_write(prefix, state);
    memcpy(prefix + size, topic.at, topic.size);
    entries_open(s, q->topics, (job_bytes){prefix, size + topic.size});
}

vel_status entries_next(entries *s, vel_queue *q) {
    size_t count;
    if (q->mode != MODE_BLOCKING && ++s->examined > ENTRIES_SHORT) return VEL_BUSY;
    vel_status status = index_scan(&s->cursor, &s->hash, 1, &count, NULL);
    if (status == VEL_BUSY && q->mode == MODE_BLOCKING) {
        status = index_fault_in_next(q->e, &s->cursor, q->error);
        if (!status) status = index_scan(&s->cursor, &s->hash, 1, &count, NULL);
    }
    if (status || !count) return status ? status : VEL_NOT_FOUND;
    s->key = (job_bytes){s->cursor.last, s->cursor.last_size - INDEX_HASH_SIZE};
    return VEL_OK;
}

static VEL_ONE_COPY vel_status read_lowest(entries *s, vel_queue *q, job_test test,
                                           const void *context, found_job *out) {
    entries ties;
    uint8_t lowest[ID_SIZE_MAX];
    size_t size = 0;
    bool is_read = false;
    vel_status status;
    entries_open(&ties, s->cursor.index, s->key);
    entries_skip(s, s->key);
    s->key.at = s->from;
    while (!(status = entries_next(&ties, q))) {
        status = queue_read(q, ties.hash, test, context, out);
        if (status && status != VEL_NOT_FOUND) return status;
        const vel_record *r = &out->record;
        if (!(is_read = !status && (!size || bytes_order(r->id, r->id_size, lowest, size) < 0)))
            continue;
        memcpy(lowest, r->id, size = r->id_size);
        s->hash = ties.hash;
    }
    if (status != VEL_NOT_FOUND || !size) return status;
    return is_read ? VEL_OK : queue_read(q, s->hash, test, context, out);
}

vel_status entries_read_current(entries *s, vel_queue *q, job_test test, const void *context,
                                found_job *out) {
    return q->is_replica ? read_lowest(s, q, test, context, out)
                         : queue_read(q, s->hash, test, context, out);
}

vel_status entries_read(entries *s, vel_queue *q, job_test test, const void *context,
                        found_job *out) {
    vel_status status;
    while (!(status = entries_next(s, q)))
        if ((status = entries_read_current(s, q, test, context, out)) != VEL_NOT_FOUND) break;
    return status;
}

void entries_skip(entries *s, job_bytes prefix) {
    memcpy(s->from, prefix.at, prefix.size);
    memset(s->from + prefix.size, 0xFF, INDEX_AFTER);
    index_cursor_open(&s->cursor, s->cursor.index, s->from, (uint32_t)prefix.size + INDEX_AFTER,
                      s->to, s->cursor.to_size, false);
}

job_bytes entries_through(const entries *s, int part) {
    size_t size = 0;
    while (part-- >= 0 && size < s->key.size)
        size += value_key_size(s->key.at + size, s->key.size - size);
    return (job_bytes){s->key.at, size};
}

job_bytes entries_part(const entries *s, int part) {
    size_t before = entries_through(s, part - 1).size;
    return (job_bytes){s->key.at + before, entries_through(s, part).size - before};
}

int64_t entries_time(const entries *s, int part) {
    job_bytes key = entries_part(s, part);
    uint64_t doubled = 0;
    int size = key.size ? *key.at - KEY_NUMBER : 0;  /* see value_key.h */
    if (size < 1 || size > 8) return INT64_MAX;
    for (int i = 1; i <= size; i++) doubled = doubled << 8 | key.at[i];
    return (int64_t)(doubled >> 1);
}
