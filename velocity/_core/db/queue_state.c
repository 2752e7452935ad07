/* queue_state.c: see queue_state.h. */
#include "db/queue_state.h"

#define NOTES_MAX ((size_t)1 << 20)   /* bytes */
#define NOTES_KEPT ((size_t)4 << 10)  /* bytes: a larger buffer is freed when it is empty */

void queue_state_free(queue_state *s) {
    if (!s) return;
    buffer_free(&s->notes);
    buffer_free(&s->swept);
    free(s);
}

static queue_note note_before(const uint8_t *end) {
    const uint8_t *tail = end - 4;
    uint32_t size = load_u32(tail) / 2;
    return (queue_note){load_u32(tail) % 2, tail - size, size};
}

queue_note queue_note_top(const queue_state *s) {
    return note_before(s->notes.data + s->notes.size);
}

void queue_note_push(queue_state *s, queue_note note) {
    if (s->has_notes) {
        queue_note top = queue_note_top(s);
        if (top.kind == note.kind && !bytes_order(top.bytes, top.size, note.bytes, note.size))
            return;
    }
    if (s->notes.size > NOTES_MAX || buffer_reserve(&s->notes, note.size + 4)) {
        queue_request_sweep(s);
        return;
    }
    uint8_t *to = memcpy(s->notes.data + s->notes.size, note.bytes, note.size);
    store_u32(to + note.size, (uint32_t)(2 * note.size + note.kind));
    s->notes.size += note.size + 4;
    atomic_set_relaxed(&s->has_notes, true);
}

void queue_note_pop(queue_state *s) {
    if ((s->notes.size -= queue_note_top(s).size + 4)) return;
    atomic_set_relaxed(&s->has_notes, false);
    if (s->notes.capacity > NOTES_KEPT) buffer_free(&s->notes);
}

static int compare_descending(const void *a, const void *b) {
    const queue_note *x = a, *y = b;
    return bytes_order(y->bytes, y->size, x->bytes, x->size);
}

vel_status queue_notes_sort(queue_state *s) {
    vel_buffer list = {0}, sorted = {0};
    vel_status status = VEL_OK;
    for (size_t end = s->notes.size; end && !status;) {
        queue_note note = note_before(s->notes.data + end);
        if (note.kind == NOTE_KEY) status = buffer_append(&list, &note, sizeof note);
        end -= note.size + 4;
    }
    queue_note *keys = (queue_note *)(void *)list.data;
    size_t count = list.size / sizeof *keys;
    if (count) qsort(keys, count, sizeof *keys, compare_descending);
    for (size_t i = 0; i < count && !status; i++)
        if (!i || compare_descending(&keys[i - 1], &keys[i]))
            status = buffer_append(&sorted, keys[i].bytes, keys[i].size + 4);
    buffer_free(&list);
    buffer_free(status ? &sorted : &s->notes);
    if (!status) s->notes = sorted;
    atomic_set_relaxed(&s->has_notes, s->notes.size > 0);
    return status;
}
