/* request_mark.c: see request_mark.h. */
#include "write/request_mark.h"

uint32_t marked_threads;

static __thread vel_mark *current;

void mark_connect(vel_mark *m, uint32_t generation) {
    if (!m) return;
    atomic_set_release(&m->generation, generation);
    atomic_set_release(&m->request, 0);
}

void mark_begin(vel_mark *m, uint32_t request) {
    if (!m) return;
    atomic_set_release(&m->seq, 0);
    atomic_set_release(&m->catalog, 0);
    atomic_set_release(&m->request, request);
}

void mark_enter(vel_mark *m) {
    if (m && !current) __atomic_fetch_add(&marked_threads, 1, __ATOMIC_RELAXED);
    if (m) current = m;
}

void mark_leave(void) {
    if (current) __atomic_fetch_sub(&marked_threads, 1, __ATOMIC_RELAXED);
    current = NULL;
}

bool mark_is_current(void) { return current; }

void mark_frame(uint64_t seq) {
    if (current && !atomic_get_relaxed(&current->seq)) atomic_set_release(&current->seq, seq);
}

void mark_catalog(void) {
    if (current) atomic_set_release(&current->catalog, 1);
}
