/* scan_marks.c: see scan_marks.h. */
#include "db/scan_marks.h"

#include "db/block.h"

void marks_sweep(vel_collection *c) {
    for (scan_marks **link = &c->marks, *m; (m = atomic_get_acquire(link));) {
        scan_marks *expected = m;
        if (!atomic_get_acquire(&m->abandoned)) {
            link = &m->next;
        } else if (__atomic_compare_exchange_n(link, &expected, m->next, false, __ATOMIC_RELEASE,
                                               __ATOMIC_RELAXED)) {  /* else marks_open won */
            pthread_mutex_destroy(&m->lock);
            integer_set_free(&m->addresses);
            integer_set_free(&m->deferred);
            free(m);
        }
    }
}

scan_marks *marks_open(vel_engine *e, vel_collection *c, bool defers) {
    scan_marks *m = malloc(sizeof *m);
    if (!m) return NULL;
    *m = (scan_marks){.e = e, .c = c, .next = atomic_get_relaxed(&c->marks), .defers = defers};
    pthread_mutex_init(&m->lock, NULL);
    while (!__atomic_compare_exchange_n(&c->marks, &m->next, m, true, __ATOMIC_ACQ_REL,
                                        __ATOMIC_RELAXED)) {}
    return m;
}

void marks_close(scan_marks *m, bool locked) {
    vel_engine *e = m->e;
    vel_collection *c = m->c;
    atomic_set_release(&m->abandoned, true);
    if (!locked && (engine_is_inherited(e) || !commit_lock_try(&e->commit_lock))) return;
    marks_sweep(c);
    if (!locked) commit_lock_release(&e->commit_lock);
}

void marks_defer(scan_marks *m, uint64_t tag) {
    if (!integer_set_has(&m->deferred, tag) && integer_set_add(&m->deferred, tag)) m->lost = true;
}

void marks_remove(vel_engine *e, vel_collection *c, uint64_t hash, vel_ref old) {
    engine_requires_lock(e);
    uint64_t address = block_header(slab_at(&e->slab, old)) & BLOCK_ADDRESS;
    marks_sweep(c);
    for (scan_marks *m = atomic_get_acquire(&c->marks); m; m = m->next) {
        leaf_lock(&m->lock);
        if (m->addresses.count && integer_set_remove(&m->addresses, address) && m->defers)
            marks_defer(m, table_tag(hash));
        pthread_mutex_unlock(&m->lock);
    }
}
