/* renewal.c: see renewal.h. */
#include "serve/renewal.h"

#include "serve/queue_handler.h"
#include "value/value_write.h"
#include "write/apply.h"

#define SECOND ((int64_t)1000000000)
#define HEAD_MAX 512u        /* bytes: enough for any collection name */
#define FIRST_REQUEST 3u     /* lower ids are reserved */

void renewer_open(vel_renewer *r) {
    *r = (vel_renewer){.wake_at = INT64_MAX};
    pthread_mutex_init(&r->lock, NULL);
    cond_init(&r->wake);
    cond_init(&r->entered);
}

void renewer_close(vel_renewer *r) {
    free(r->heap);
    pthread_cond_destroy(&r->entered);
    pthread_cond_destroy(&r->wake);
    pthread_mutex_destroy(&r->lock);
}

/* --- the heap. All of it requires the lock. --------------------------------------------------- */

static void place(vel_renewer *r, size_t at, vel_lease *lease) {
    r->heap[at] = lease;
    lease->position = at + 1;
}

/* Put a lease at its place, starting from the free position `at`. */
static void sift(vel_renewer *r, size_t at, vel_lease *lease) {
    for (; at && r->heap[(at - 1) / 2]->renew_at > lease->renew_at; at = (at - 1) / 2)
        place(r, at, r->heap[(at - 1) / 2]);
    for (size_t child; (child = 2 * at + 1) < r->count; at = child) {
        child += child + 1 < r->count && r->heap[child + 1]->renew_at < r->heap[child]->renew_at;
        if (r->heap[child]->renew_at >= lease->renew_at) break;
        place(r, at, r->heap[child]);
    }
    place(r, at, lease);
}

static void take_out(vel_renewer *r, vel_lease *lease) {
    vel_lease *last = r->heap[--r->count];
    if (last != lease) sift(r, lease->position - 1, last);
    lease->position = 0;
}

/* --- the holders of leases -------------------------------------------------------------------- */

vel_status renewer_add(vel_renewer *r, vel_lease *lease, int64_t granted) {
    pthread_mutex_lock(&r->lock);
    vel_status status = array_reserve(r->heap, r->count, r->capacity, 1, 16);
    if (!status) {
        lease->renew_at = granted + lease->length / 3;
        sift(r, r->count++, lease);
        /* Most leases end before that, and the thread then wakes once for all of them. */
        if (lease->renew_at < r->wake_at) {
            r->wake_at = lease->renew_at;
            pthread_cond_signal(&r->wake);
        }
    }
    pthread_mutex_unlock(&r->lock);
    return status;
}

bool renewer_remove(vel_renewer *r, vel_lease *lease) {
    pthread_mutex_lock(&r->lock);
    bool was_renewed = lease->position;
    if (was_renewed) take_out(r, lease);
    if (r->current == lease) r->current = NULL;
    pthread_mutex_unlock(&r->lock);
    return was_renewed;
}

void renewer_wait_running(vel_renewer *r) {
    pthread_mutex_lock(&r->lock);
    while (!r->running && !r->stopped) pthread_cond_wait(&r->entered, &r->lock);
    pthread_mutex_unlock(&r->lock);
}

void renewer_advance(vel_renewer *r, int64_t ns) {
    pthread_mutex_lock(&r->lock);
    atomic_add_relaxed(&r->ahead, ns);
    pthread_cond_signal(&r->wake);
    pthread_mutex_unlock(&r->lock);
}

void renewer_stop(vel_renewer *r) {
    pthread_mutex_lock(&r->lock);
    r->stopped = true;
    pthread_cond_signal(&r->wake);
    pthread_cond_broadcast(&r->entered);
    pthread_mutex_unlock(&r->lock);
}

/* --- the thread ------------------------------------------------------------------------------- */

static void copy_lease(vel_renewer *r, const vel_lease *lease) {
    memcpy(r->copy.id, lease->id, r->copy.id_size = lease->id_size);
    r->copy.token = lease->token;
    r->copy.length = lease->length;
}

bool renewer_give_up(vel_renewer *r) {
    bool found = false;
    pthread_mutex_lock(&r->lock);
    while (r->count && !found) {
        vel_lease *lease = r->heap[0];
        take_out(r, lease);
        if (!(found = !atomic_get_relaxed(&lease->is_shared))) continue;
        atomic_set_relaxed(&lease->valid_until, 0);
        copy_lease(r, lease);
    }
    pthread_mutex_unlock(&r->lock);
    return found;
}

/* Wait until a lease must be renewed, and copy it. Returns false if the renewer is stopped. */
static bool take_next(vel_renewer *r) {
    pthread_mutex_lock(&r->lock);
    r->running = true;
    pthread_cond_broadcast(&r->entered);
    while (!r->stopped && !r->current) {
        int64_t now = renewer_now(r);
        if (r->wake_at <= now) r->wake_at = r->count ? r->heap[0]->renew_at : INT64_MAX;
        if (r->wake_at == INT64_MAX) {
            pthread_cond_wait(&r->wake, &r->lock);
        } else if (r->wake_at > now) {
            cond_wait_ns(&r->wake, &r->lock, r->wake_at - now);
        } else {
            copy_lease(r, r->current = r->heap[0]);
            r->copy.begun = now;
        }
    }
    bool stopped = r->stopped;
    pthread_mutex_unlock(&r->lock);
    return !stopped;
}

void renewer_finish(vel_renewer *r, renewal_outcome outcome) {
    pthread_mutex_lock(&r->lock);
    vel_lease *lease = r->current;
    r->current = NULL;
    if (lease && outcome == RENEWAL_LOST) {
        atomic_set_relaxed(&lease->valid_until, 0);
        take_out(r, lease);
    } else if (lease) {
        int64_t pause = lease->length / 10 < SECOND ? lease->length / 10 : SECOND;
        bool done = outcome == RENEWAL_DONE;
        if (done) atomic_set_relaxed(&lease->valid_until, r->copy.begun + lease->length);
        lease->renew_at = done ? r->copy.begun + lease->length / 3 : renewer_now(r) + pause;
        sift(r, lease->position - 1, lease);
    }
    pthread_mutex_unlock(&r->lock);
}

static renewal_outcome renew_here(const renewal_target *t, const lease_copy *lease) {
    vel_error error;
    vel_queue q = {.e = t->e, .c = t->c, .name = t->name, .now = engine_now(t->e), .error = &error};
    job_event renewal = {.kind = EVENT_RENEW, .duration = lease->length};
    job_target job = {.id = {lease->id, lease->id_size}, .token = lease->token};
    error_begin(&error);
    if (engine_enter(t->e)) return RENEWAL_FAILED;
    vel_status status = jobs_apply(&q, &renewal, &job, 1);
    if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
    if (!status) status = engine_wait_synced(t->e, q.seq, &error);
    engine_leave(t->e);
    return status ? RENEWAL_FAILED : job.applied ? RENEWAL_DONE : RENEWAL_LOST;
}

static renewal_outcome renew_remotely(renewal_target *t, const lease_copy *lease) {
    enum { SIZE = RESULT_HEAD_SIZE + 1 };
    uint8_t payload[HEAD_MAX + ID_SIZE_MAX + 32], stack[FRAME_HEAD + SIZE + 1], head[FRAME_HEAD];
    vel_spin spin = {0};
    vel_buffer reply;
    if (t->head_size > HEAD_MAX) return RENEWAL_FAILED;
    uint8_t *list = (uint8_t *)memcpy(payload, t->head, t->head_size) + t->head_size, *p = list + 5;
    *p++ = 3;
    p = int_write(int_write(text_write(p, lease->id, lease->id_size), lease->token), lease->length);
    *list = TAG_LIST32;
    store_u32(list + 1, (uint32_t)(p - list - 5));
    if (++t->request < FIRST_REQUEST) t->request = FIRST_REQUEST;
    frame_write_head(head, SIZE, t->request, FRAME_RESULT, false);
    buffer_borrow(&reply, stack, sizeof stack);
    renewal_outcome outcome = RENEWAL_FAILED;
    if (frame_exchange(t->socket, t->request, FRAME_CALL, payload, (size_t)(p - payload),
                       t->timeout_ms, &spin, &reply) &&
        reply.size == FRAME_HEAD + SIZE && !memcmp(reply.data, head, FRAME_HEAD) &&
        !memcmp(reply.data + FRAME_HEAD, RESULT_HEAD, RESULT_HEAD_SIZE))
        outcome = reply.data[reply.size - 1] == TAG_TRUE ? RENEWAL_DONE : RENEWAL_LOST;
    buffer_free(&reply);
    return outcome;
}

bool renewer_run(vel_renewer *r, renewal_target *target) {
    while (take_next(r)) {
        renewal_outcome outcome = target->c                ? renew_here(target, &r->copy)
                                  : target->socket.fd >= 0 ? renew_remotely(target, &r->copy)
                                                           : RENEWAL_FAILED;
        if (outcome == RENEWAL_FAILED) return true;
        renewer_finish(r, outcome);
    }
    return false;
}
