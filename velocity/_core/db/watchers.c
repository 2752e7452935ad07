/* watchers.c: see watchers.h. It also has the waits of changes.h. */
#include "db/watchers.h"

#include "db/wake.h"

/* A thread in changes_wait. */
typedef struct change_waiter {
    struct change_waiter *next, **link;  /* *link points to this one */
    pthread_cond_t wake;
} change_waiter;

change_place changes_end(const vel_engine *e) {
    engine_requires_lock(e);
    const vel_segment *last = e->log.count ? e->log.list[e->log.count - 1] : NULL;
    if (last && last->last_seq == e->log.seq)
        return (change_place){.seq = e->log.seq, .segment = last->id, .at = last->tail};
    return (change_place){.seq = e->log.seq, .at = e->ring.tail};
}

/* --- writers ---------------------------------------------------------------------------------- */

static bool is_recorded(const vel_engine *e, const vel_collection *c) {
    return atomic_get_relaxed(&c->watchers.readers) || e->options.replica;
}

/* Move a collection to its position in the engine's list. Requires watch_lock. */
static void set_last_write(vel_engine *e, vel_collection *c, uint64_t frame) {
    vel_watchers *w = &c->watchers;
    if (w->link) *w->link = w->older;
    if (w->older) w->older->watchers.link = w->link;
    w->link = &e->last_written;
    while (*w->link && (*w->link)->watchers.last_write > frame)
        w->link = &(*w->link)->watchers.older;
    if ((w->older = *w->link)) w->older->watchers.link = &w->older;
    *w->link = c;
    w->last_write = frame;
    if (w->readers && frame > e->last_watched_write) e->last_watched_write = frame;
}

void watchers_note(vel_engine *e, vel_collection *c, uint64_t frame) {
    engine_requires_lock(e);
    vel_watchers *w = &c->watchers;
    if (!is_recorded(e, c) || w->last_write == frame) return;
    leaf_lock(&e->watch_lock);
    set_last_write(e, c, frame);
    for (vel_changes *r = w->idle; r; r = r->next_idle) {
        r->idle_link = NULL;
        r->resume = changes_end(e);
    }
    w->idle = NULL;
    pthread_mutex_unlock(&e->watch_lock);
}

/* Requires watch_lock. */
static void wake_waiters(const vel_collection *c) {
    for (change_waiter *w = c->watchers.waiting; w; w = w->next) pthread_cond_signal(&w->wake);
}

void changes_wake(vel_engine *e) {
    leaf_lock(&e->watch_lock);
    const vel_collection *c = e->last_written;
    for (; c && c->watchers.last_write > e->woken_seq; c = c->watchers.older) wake_waiters(c);
    if (e->last_watched_write > e->woken_seq) pthread_cond_broadcast(&e->watch_wake);
    e->woken_seq = visible_seq(e);
    pthread_mutex_unlock(&e->watch_lock);
}

/* --- readers ---------------------------------------------------------------------------------- */

/* Requires watch_lock. */
static void count_reader(vel_changes *r, int change) {
    uint32_t *count = r->subject ? &r->subject->watchers.readers : &r->engine->readers_of_all;
    atomic_set_relaxed(count, *count + (uint32_t)change);
}

void watchers_add(vel_changes *r) {
    vel_engine *e = r->engine;
    engine_requires_lock(e);
    leaf_lock(&e->watch_lock);
    vel_collection *c = r->subject;
    bool is_unknown = c && !(is_recorded(e, c) && c->watchers.link);
    count_reader(r, 1);
    if (is_unknown) set_last_write(e, c, e->log.seq);
    r->next = e->changes;
    atomic_set_relaxed(&e->changes, r);
    pthread_mutex_unlock(&e->watch_lock);
    watchers_try_idle(r);
}

void changes_stop(vel_changes *r) {
    vel_engine *e = r->engine;
    if (engine_is_inherited(e)) {  /* the locks still have the parent's state */
        atomic_set_seq(&r->stopped, 1);
        return;
    }
    leaf_lock(&e->watch_lock);
    if (!atomic_get_relaxed(&r->stopped)) count_reader(r, -1);
    atomic_set_seq(&r->stopped, 1);
    if (r->subject) wake_waiters(r->subject);
    pthread_mutex_unlock(&e->watch_lock);
}

void watchers_remove(vel_changes *r) {
    vel_engine *e = r->engine;
    leaf_lock(&e->watch_lock);
    vel_changes **at = &e->changes;
    while (*at && *at != r) at = &(*at)->next;
    if (*at) {
        atomic_set_relaxed(at, r->next);
        if (!atomic_get_relaxed(&r->stopped)) count_reader(r, -1);
    }
    if (r->idle_link) {
        if ((*r->idle_link = r->next_idle)) r->next_idle->idle_link = r->idle_link;
        r->idle_link = NULL;
    }
    pthread_mutex_unlock(&e->watch_lock);
}

void watchers_try_idle(vel_changes *r) {
    if (!r->subject || r->left) return;
    vel_watchers *w = &r->subject->watchers;
    leaf_lock(&r->engine->watch_lock);
    if (!r->idle_link && r->seq >= w->last_write) {
        r->skips = true;
        r->skip = 0;
        r->resume.seq = UINT64_MAX;
        if ((r->next_idle = w->idle)) w->idle->idle_link = &r->next_idle;
        r->idle_link = &w->idle;
        w->idle = r;
    }
    pthread_mutex_unlock(&r->engine->watch_lock);
}

bool watchers_skip(vel_changes *r) {
    if (!r->skips) return false;
    leaf_lock(&r->engine->watch_lock);
    uint64_t visible = visible_seq(r->engine);
    /* The writes are no longer recorded for a stopped reader. */
    if (!atomic_get_relaxed(&r->stopped)) {
        uint64_t seq = visible < r->resume.seq ? visible : r->resume.seq;
        if (seq > r->seq) atomic_set_release(&r->seq, seq);
        if (seq == r->resume.seq) {
            r->skips = false;
            r->segment = r->resume.segment;
            r->at = r->resume.at;
        }
    }
    pthread_mutex_unlock(&r->engine->watch_lock);
    return r->skips;
}

/* Returns VEL_BUSY if the wait continues. Requires watch_lock. */
static vel_status wait_status(const vel_changes *r, uint64_t seq) {
    const vel_collection *c = r->subject;
    if (atomic_get_seq(&r->stopped)) return VEL_END;
    if (atomic_get_seq(&r->engine->closing)) return VEL_E_CLOSED;
    bool is_written = c->watchers.last_write > seq && visible_seq(r->engine) > seq;
    return is_written || collection_dropped(c) ? VEL_OK : VEL_BUSY;
}

vel_status changes_wait(vel_changes *r, uint64_t seq, int64_t ns) {
    vel_engine *e = r->engine;
    vel_status status = engine_enter(e);
    if (status) return status;
    int64_t left, end = clock_monotonic_ns() + ns;
    change_waiter w = {.link = &r->subject->watchers.waiting};
    cond_init(&w.wake);
    pthread_mutex_lock(&e->watch_lock);
    if ((w.next = *w.link)) w.next->link = &w.next;
    *w.link = &w;
    while ((status = wait_status(r, seq)) == VEL_BUSY && (left = end - clock_monotonic_ns()) > 0)
        cond_wait_ns(&w.wake, &e->watch_lock, left);
    if ((*w.link = w.next)) w.next->link = w.link;
    pthread_mutex_unlock(&e->watch_lock);
    pthread_cond_destroy(&w.wake);
    if (status == VEL_BUSY && visible_seq(e) > seq) status = VEL_OK;
    engine_leave(e);
    return status;
}

void watchers_wake_all(vel_engine *e) {
    leaf_lock(&e->watch_lock);
    for (const vel_collection *c = e->last_written; c; c = c->watchers.older) wake_waiters(c);
    pthread_cond_broadcast(&e->watch_wake);
    pthread_mutex_unlock(&e->watch_lock);
}

/* --- threads that serve many readers ---------------------------------------------------------- */

vel_status watchers_list_written(vel_engine *e, uint64_t seq, uint64_t *through, vel_buffer *out) {
    vel_status status = VEL_OK;
    leaf_lock(&e->watch_lock);
    *through = visible_seq(e);
    const vel_collection *c = e->last_written;
    for (; c && c->watchers.last_write > seq && !status; c = c->watchers.older) {
        uint32_t number = collection_number(c, collection_name(c));
        status = buffer_append(out, &number, sizeof number);
    }
    pthread_mutex_unlock(&e->watch_lock);
    return status;
}

vel_status watchers_wait_any(vel_engine *e, uint64_t seq, int64_t ns) {
    vel_status status = engine_enter(e);
    if (status) return status;
    int64_t left, end = clock_monotonic_ns() + ns;
    pthread_mutex_lock(&e->watch_lock);
    for (;;) {
        status = e->last_watched_write > seq && visible_seq(e) > seq ? VEL_OK : VEL_BUSY;
        if (atomic_get_seq(&e->closing)) status = VEL_E_CLOSED;
        if (status != VEL_BUSY || (left = end - clock_monotonic_ns()) <= 0) break;
        cond_wait_ns(&e->watch_wake, &e->watch_lock, left);
    }
    pthread_mutex_unlock(&e->watch_lock);
    engine_leave(e);
    return status;
}
