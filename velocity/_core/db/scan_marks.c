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
            buffer_free(&m->moves);
            free(m);
        }
    }
}

scan_marks *marks_open(vel_engine *e, vel_collection *c, bool follows) {
    scan_marks *m = malloc(sizeof *m);
    if (!m) return NULL;
    *m = (scan_marks){.e = e, .c = c, .next = atomic_get_relaxed(&c->marks), .follows = follows};
    pthread_mutex_init(&m->lock, NULL);
    while (!__atomic_compare_exchange_n(&c->marks, &m->next, m, true, __ATOMIC_ACQ_REL,
                                        __ATOMIC_RELAXED)) {}
    return m;
}

void marks_close(scan_marks *m, bool locked) {
    vel_engine *e = m->e;
    vel_collection *c = m->c;
    atomic_set_release(&m->abandoned, true);
    if (!locked && (engine_is_inherited(e) || pthread_mutex_trylock(&e->commit_lock))) return;
    marks_sweep(c);
    if (!locked) pthread_mutex_unlock(&e->commit_lock);
}

static void move_mark(scan_marks *m, uint64_t old, uint64_t with) {
    if (m->addresses.count && integer_set_remove(&m->addresses, old) && with && m->follows)
        m->lost |= integer_set_add(&m->addresses, with) != VEL_OK;
}

void marks_record(scan_marks *m) {
    leaf_lock(&m->lock);
    m->records = true;
    pthread_mutex_unlock(&m->lock);
    epoch_fence_heavy();  /* a writer that has not seen the marks has published its write */
}

vel_status marks_add(scan_marks *m, const vel_buffer *addresses) {
    leaf_lock(&m->lock);
    vel_status status = integer_set_add_all(&m->addresses, addresses);
    for (size_t at = 0; at < m->moves.size; at += 2 * sizeof(uint64_t))
        move_mark(m, load_u64(m->moves.data + at), load_u64(m->moves.data + at + 8));
    m->moves.size = 0;
    m->records = false;
    pthread_mutex_unlock(&m->lock);
    return status;
}

VEL_INLINE uint64_t address_of(const vel_engine *e, vel_ref ref) {
    return ref ? block_header(slab_at(&e->slab, ref)) & BLOCK_ADDRESS : 0;
}

void marks_replace(vel_engine *e, vel_collection *c, vel_ref old, vel_ref with) {
    engine_requires_lock(e);
    const uint64_t move[2] = {address_of(e, old), address_of(e, with)};
    marks_sweep(c);
    for (scan_marks *m = atomic_get_acquire(&c->marks); m; m = m->next) {
        leaf_lock(&m->lock);
        move_mark(m, move[0], move[1]);
        if (m->records) m->lost |= buffer_append(&m->moves, move, sizeof move) != VEL_OK;
        pthread_mutex_unlock(&m->lock);
    }
}
