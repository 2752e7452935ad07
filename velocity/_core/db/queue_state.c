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

queue_note queue_note_top(const queue_state *s) {
    const uint8_t *tail = s->notes.data + s->notes.size - 4;
    uint32_t size = load_u32(tail) / 2;
    return (queue_note){load_u32(tail) % 2, tail - size, size};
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
