/* read_sorted.c: see read_sorted.h. */
#include "keydir/read_sorted.h"

#include "keydir/read.h"

#define WINDOW_MAX ((uint64_t)128 << 10)  /* bytes read at a time; they stay in the CPU cache */
#define GAP_MAX ((uint64_t)4 << 10)       /* copying more bytes costs more than a system call */

typedef struct {
    const uint64_t *next, *end;  /* the addresses that remain */
    read_sizes *sizes;
    logged_visit visit;
    void *context;
    vel_error *error;
    vel_segment *segment;
    uint64_t segment_end;        /* the first address of the next segment */
    vel_buffer window;           /* begins with the operation at an address */
    uint64_t offset;             /* of the window in the segment */
    uint64_t needed;             /* size of the next operation; 0: unknown */
    uint64_t corrupt_end;        /* the addresses below it were in a corrupt window */
} reader;

static void find_segment(reader *r, const vel_log *log) {
    const vel_log_map *map = atomic_get_acquire(&log->map);
    uint32_t at = log_position(map, *r->next);
    r->segment = map->items[at].segment;
    r->segment_end = at + 1 < atomic_get_acquire(&map->count) ? map->items[at + 1].first
                                                              : UINT64_MAX;
}

static uint64_t expected_size(const reader *r) {
    uint64_t mean = read_sizes_mean(r->sizes);
    return mean > WINDOW_MAX ? 0 : mean;
}

/* The address of the last of the next closely spaced operations. */
static uint64_t window_last(const reader *r) {
    uint64_t mean = expected_size(r), first = *r->next, last = first;
    for (const uint64_t *a = r->next + 1; a < r->end && *a < r->segment_end; last = *a++)
        if ((*a - last) * 8 > mean + GAP_MAX || (*a - first) * 8 > WINDOW_MAX) break;
    return last;
}

/* The bytes to read: through the operation at `last`, whose size may be a guess. In a
 * SEGMENT_SPARSE they reach further, because addresses also count the address gaps. */
static uint64_t window_size(const reader *r, uint64_t last) {
    uint64_t guess = expected_size(r) * 3 / 2 + OP_SIZE_MIN, largest = r->sizes->largest;
    return (last - *r->next) * 8 + (largest && largest < guess ? largest : guess);
}

/* In a SEGMENT_SPARSE, advance from the operation at offset *at of the window, which has the
 * address *here, to the next address. Returns false if that is not in the window. */
VEL_INLINE bool skip_operations(const reader *r, uint64_t *at, uint64_t *here) {
    while (*here < *r->next) {
        segment_op op;
        op_view(r->window.data + *at, &op);
        *at += op.size;
        if (op.size < OP_SIZE_MIN || *at + OP_HEADER_SIZE > r->window.size) return false;
        *here += op_extent(&op) + (load_u32(r->window.data + *at + 12) >> 8);
    }
    return *here == *r->next;
}

/* Visit the next addresses as long as the window has their operations, or only a `single` one. */
static vel_status visit_window(reader *r, bool single) {
    const bool sparse = r->segment->kind == SEGMENT_SPARSE;
    const uint64_t first = *r->next;
    vel_status status = VEL_OK;
    r->needed = 0;
    for (uint64_t at = 0, here = first; !status && r->next < r->end && *r->next < r->segment_end;) {
        if (!sparse) at = (*r->next - first) * 8;
        if (at + OP_HEADER_SIZE > r->window.size || (sparse && !skip_operations(r, &at, &here)))
            break;
        const uint8_t *op = r->window.data + at, *record = op + OP_HEADER_SIZE;
        uint32_t size = load_u32(op);
        if (size > r->window.size - at) {
            r->needed = size <= OP_SIZE_MAX ? size : 0;
            break;
        }
        status = logged_put_check(r->segment, r->offset + at, op, size, size != 0, r->error);
        if (status) break;
        r->sizes->count++;
        r->sizes->bytes += size;
        uint64_t header = block_header_make(*r->next++, record_size(record), record_expiry(record));
        status = r->visit(r->context, record, header | BLOCK_COLD);
        if (single) break;
    }
    return status;
}

/* A window has more bytes than its operations. If it is corrupt, each is therefore read alone:
 * first its header, then its exact size. */
static vel_status read_window(reader *r) {
    const uint64_t *first = r->next;
    const bool exact = *first < r->corrupt_end;
    const uint64_t last = exact ? *first : window_last(r);
    const uint64_t guess = exact ? OP_SIZE_MIN : window_size(r, last);
    const uint64_t size = guess < r->needed ? r->needed : guess;
    const bool single = last == *first;
    r->window.size = 0;
    r->sizes->reads++;
    vel_status status = buffer_reserve(&r->window, size);
    if (!status)
        status = segment_read_op(r->segment, *first, single, r->window.data, size, &r->window.size,
                                 &r->offset, r->error);
    if (status == VEL_E_CORRUPT && !exact) {
        r->corrupt_end = last + 1;
        error_begin(r->error);
        return VEL_OK;
    }
    if (!status) status = visit_window(r, single);
    if (status || r->next > first || r->needed > size) return status;
    return logged_put_check(r->segment, r->offset, r->window.data, 0, false, r->error);
}

vel_status read_sorted(vel_engine *e, const uint64_t *addresses, size_t count, read_sizes *sizes,
                       logged_visit visit, void *context, vel_error *error) {
    if (!count) return VEL_OK;
    reader r = {.next = addresses, .end = addresses + count, .sizes = sizes, .visit = visit,
                .context = context, .error = error};
    uint64_t stack[READ_STACK_WORDS];
    buffer_borrow(&r.window, (uint8_t *)stack, sizeof stack);
    vel_status status = VEL_OK;
    while (!status && r.next < r.end) {
        find_segment(&r, &e->log);
        status = read_window(&r);
    }
    buffer_free(&r.window);
    return status;
}
