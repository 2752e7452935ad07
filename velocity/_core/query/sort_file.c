/* sort_file.c: see sort_file.h. An item of a run is an item_head, the record and the key. Each
 * part is 8-aligned. */
#include "query/sort_file.h"

#include "log/fileio.h"
#include "value/record.h"

#define WRITE_BYTES ((size_t)256 << 10)
#define READ_BYTES_MIN ((size_t)4 << 10)  /* of each run; otherwise they share half of the memory */

static const char label[] = "the temporary file of a sort";

typedef struct { uint32_t record_size, key_size; } item_head;

typedef struct run_head {
    sort_item item;        /* its next record */
    bool in_memory;        /* it is the rest of the sort, and `next` and `end` are positions */
    uint64_t next, end;    /* the offsets of the bytes that are not in `buffer` yet */
    vel_buffer buffer;
    size_t at;             /* in `buffer`, after `item` */
} run_head;

static size_t item_size(item_head head) {
    return sizeof head + vel_align8((size_t)head.record_size) + vel_align8((size_t)head.key_size);
}

static uint64_t run_start(const vel_sort_file *f, size_t run) {
    return run ? load_u64(f->ends.data + (run - 1) * sizeof(uint64_t)) : 0;
}

/* --- writing ---------------------------------------------------------------------------------- */

static vel_status append_item(vel_buffer *out, sort_item item) {
    item_head head = {(uint32_t)record_size(item.record), item.entry.key_size};
    if (buffer_reserve(out, item_size(head))) return VEL_E_NOMEM;
    uint8_t *to = memset(out->data + out->size, 0, item_size(head));
    memcpy(to, &head, sizeof head);
    memcpy(to + sizeof head, item.record, head.record_size);
    memcpy(to + sizeof head + vel_align8((size_t)head.record_size), item.key, head.key_size);
    out->size += item_size(head);
    return VEL_OK;
}

/* A sort_spill. */
static bool write_run(void *context) {
    vel_sort_file *f = context;
    const vel_sort *s = f->sort;
    vel_buffer out = {0};
    if (!f->is_open && (f->fd = file_open_scratch()) < 0) return false;
    f->is_open = true;
    f->ends.size = s->spills * sizeof(uint64_t);  /* the sort may have been cleared */
    uint64_t end = run_start(f, s->spills), count = sort_count(s);
    vel_status status = VEL_OK;
    for (uint64_t i = 0; i < count && !status; i++) {
        status = append_item(&out, sort_item_at(s, i));
        if (status || (out.size < WRITE_BYTES && i + 1 < count)) continue;
        status = file_write(f->fd, label, end, out.data, out.size, NULL);
        end += out.size;
        out.size = 0;
    }
    buffer_free(&out);
    return !status && !buffer_append(&f->ends, &end, sizeof end);
}

void sort_file_open(vel_sort_file *f, vel_sort *sort, uint64_t memory) {
    *f = (vel_sort_file){.sort = sort, .memory = memory};
    if (memory != UINT64_MAX) sort_spill_at(sort, memory, write_run, f);
}

void sort_file_close(vel_sort_file *f) {
    for (size_t i = 0; i < f->head_count; i++) buffer_free(&f->heads[i].buffer);
    free(f->heads);
    buffer_free(&f->ends);
    if (f->is_open) file_close(f->fd);
    *f = (vel_sort_file){0};
}

/* --- merging ---------------------------------------------------------------------------------- */

/* Make the buffer of a run have its next `size` bytes. */
static vel_status read_ahead(const vel_sort_file *f, run_head *h, size_t size, vel_error *error) {
    vel_buffer *b = &h->buffer;
    size_t left = b->size - h->at, got;
    if (left >= size) return VEL_OK;
    if (left) memmove(b->data, b->data + h->at, left);
    b->size = left;
    h->at = 0;
    size_t more = (size_t)(f->memory / 2 / f->sort->spills);
    if (more < READ_BYTES_MIN) more = READ_BYTES_MIN;
    if (more < size) more = size;
    if (more > h->end - h->next) more = (size_t)(h->end - h->next);
    if (buffer_reserve(b, more)) return VEL_E_NOMEM;
    vel_status status = file_read(f->fd, label, h->next, b->data + left, more, &got, error);
    if (status) return status;
    if (left + got < size) return file_fail(error, EIO, label, "read a run");
    b->size += got;
    h->next += got;
    return VEL_OK;
}

/* Move to the next record of a run. Returns VEL_END if it has none. */
static vel_status advance(const vel_sort_file *f, run_head *h, vel_error *error) {
    item_head head;
    if (h->next == h->end && h->at == h->buffer.size) return VEL_END;
    if (h->in_memory) {
        h->item = sort_item_at(f->sort, h->next++);
        return VEL_OK;
    }
    vel_status status = read_ahead(f, h, sizeof head, error);
    if (status) return status;
    memcpy(&head, h->buffer.data + h->at, sizeof head);
    if ((status = read_ahead(f, h, item_size(head), error))) return status;
    const uint8_t *record = h->buffer.data + h->at + sizeof head;
    h->item = (sort_item){record + vel_align8((size_t)head.record_size), record,
                          {.key_size = head.key_size}};
    h->at += item_size(head);
    return VEL_OK;
}

static void sift_down(vel_sort_file *f, size_t at) {
    run_head *heads = f->heads;
    for (size_t child; (child = 2 * at + 1) < f->head_count; at = child) {
        if (child + 1 < f->head_count &&
            sort_compare(&heads[child + 1].item, &heads[child].item) < 0)
            child++;
        if (sort_compare(&heads[at].item, &heads[child].item) <= 0) break;
        run_head parent = heads[at];
        heads[at] = heads[child];
        heads[child] = parent;
    }
}

static vel_status begin_merge(vel_sort_file *f, vel_error *error) {
    size_t runs = f->sort->spills;
    if (!(f->heads = calloc(runs + 1, sizeof *f->heads))) return VEL_E_NOMEM;
    for (; f->head_count < runs; f->head_count++) {
        f->heads[f->head_count].next = run_start(f, f->head_count);
        f->heads[f->head_count].end = run_start(f, f->head_count + 1);
    }
    uint64_t rest = sort_count(f->sort);
    if (rest) f->heads[f->head_count++] = (run_head){.in_memory = true, .end = rest};
    vel_status status = VEL_OK;
    for (size_t i = 0; i < f->head_count && !status; i++) status = advance(f, &f->heads[i], error);
    for (size_t i = f->head_count / 2; i-- && !status;) sift_down(f, i);
    return status;
}

/* Remove the record that was returned last. */
static vel_status pop(vel_sort_file *f, vel_error *error) {
    vel_status status = advance(f, f->heads, error);
    if (status == VEL_END) {
        buffer_free(&f->heads->buffer);
        *f->heads = f->heads[--f->head_count];
        status = VEL_OK;
    }
    if (!status) sift_down(f, 0);
    return status;
}

vel_status sort_file_next(vel_sort_file *f, const uint8_t **record, vel_error *error) {
    if (f->taken == f->sort->wanted || (f->heads && !f->head_count)) return VEL_END;
    vel_status status = f->heads ? pop(f, error) : begin_merge(f, error);
    if (status) return status;
    if (!f->head_count) return VEL_END;
    *record = f->heads->item.record;
    f->taken++;
    return VEL_OK;
}
