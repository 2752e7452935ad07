/* renewal.c: see renewal.h. */
#include "serve/client/renewal.h"

#include "serve/handlers/queue_handler.h"
#include "value/value_inline.h"
#include "value/value_write.h"
#include "write/apply.h"

#define SECOND ((int64_t)1000000000)
#define LIST_SLACK 64u       /* bytes that cover the head of a list, and a few numbers */
#define FIRST_REQUEST 3u     /* lower ids are reserved */

void renewer_open(vel_renewer *r) {
    *r = (vel_renewer){.wake_at = INT64_MAX};
    pthread_mutex_init(&r->lock, NULL);
    cond_init(&r->wake);
    cond_init(&r->entered);
}

void renewer_close(vel_renewer *r) {
    free(r->heap);
    buffer_free(&r->copies);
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
    if (lease->slot) r->batch[lease->slot - 1] = NULL;
    lease->slot = 0;
    pthread_mutex_unlock(&r->lock);
    return was_renewed;
}

void renewer_mirror(vel_renewer *r, vel_lease *lease, int64_t *mirror) {
    pthread_mutex_lock(&r->lock);
    lease->mirror = mirror;
    if (mirror) atomic_set_relaxed(mirror, atomic_get_relaxed(&lease->valid_until));
    pthread_mutex_unlock(&r->lock);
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

static bool copy_lease(vel_buffer *out, const vel_lease *lease) {
    size_t at = out->size;
    if (buffer_reserve(out, LIST_SLACK + lease->id_size) || !container_begin(out)) return false;
    uint8_t *p = text_write(varint_write(out->data + out->size, 3), lease->id, lease->id_size);
    out->size = (size_t)(int_write(int_write(p, lease->token), lease->length) - out->data);
    return container_end(true, at, out);
}

uint32_t renewer_give_up(vel_renewer *r) {
    uint32_t count = 0;
    pthread_mutex_lock(&r->lock);
    for (r->copies.size = 0; r->count;) {
        vel_lease *lease = r->heap[0];
        take_out(r, lease);
        if (atomic_get_relaxed(&lease->is_shared)) continue;
        atomic_set_relaxed(&lease->valid_until, 0);
        count += copy_lease(&r->copies, lease);
    }
    pthread_mutex_unlock(&r->lock);
    return count;
}

static void postpone(vel_renewer *r, vel_lease *lease, int64_t until) {
    lease->renew_at = until;
    sift(r, lease->position - 1, lease);
}

static void retry_soon(vel_renewer *r, vel_lease *lease) {
    int64_t pause = lease->length / 10;
    postpone(r, lease, renewer_now(r) + (pause < SECOND ? pause : SECOND));
}

static void fill_batch(vel_renewer *r, uint32_t most) {
    for (r->copies.size = 0; r->batch_size < most;) {
        vel_lease *lease = r->heap[0];
        if (lease->renew_at > r->begun + lease->length / 6) break;
        if (!copy_lease(&r->copies, lease)) {
            retry_soon(r, lease);
            break;
        }
        r->batch[r->batch_size++] = lease;
        lease->slot = r->batch_size;
        postpone(r, lease, INT64_MAX);
    }
}

/* Wait until a lease must be renewed, and fill the batch. Returns false if it is stopped. */
static bool take_next(vel_renewer *r, uint32_t most) {
    pthread_mutex_lock(&r->lock);
    r->running = true;
    pthread_cond_broadcast(&r->entered);
    while (!r->stopped && !r->batch_size) {
        int64_t now = r->begun = renewer_now(r);
        if (r->wake_at <= now) r->wake_at = r->count ? r->heap[0]->renew_at : INT64_MAX;
        if (r->wake_at == INT64_MAX) pthread_cond_wait(&r->wake, &r->lock);
        else if (r->wake_at > now) cond_wait_ns(&r->wake, &r->lock, r->wake_at - now);
        else fill_batch(r, most);
    }
    bool stopped = r->stopped;
    pthread_mutex_unlock(&r->lock);
    return !stopped;
}

void renewer_finish(vel_renewer *r, const uint8_t *held) {
    pthread_mutex_lock(&r->lock);
    for (uint32_t i = 0; i < r->batch_size; i++) {
        vel_lease *lease = r->batch[i];
        if (!lease) continue;
        lease->slot = 0;
        if (!held) {
            retry_soon(r, lease);
        } else if (held[i] == TAG_TRUE) {
            atomic_set_relaxed(&lease->valid_until, r->begun + lease->length);
            if (lease->mirror) atomic_set_relaxed(lease->mirror, r->begun + lease->length);
            postpone(r, lease, r->begun + lease->length / 3);
        } else {
            atomic_set_relaxed(&lease->valid_until, 0);
            take_out(r, lease);
        }
    }
    r->batch_size = 0;
    pthread_mutex_unlock(&r->lock);
}

static bool renew_here(vel_renewer *r, const renewal_target *t) {
    vel_error error;
    vel_queue q = {.e = t->e, .c = t->c, .name = t->name, .now = engine_now(t->e), .error = &error};
    message_list copies = {r->copies.data, r->copies.data + r->copies.size, 1};
    job_target job;
    error_begin(&error);
    if (!queue_job_read(EVENT_RENEW, &copies, &job) || engine_enter(t->e)) return false;
    vel_status status = jobs_apply(&q, &(job_event){.kind = EVENT_RENEW}, &job, 1);
    if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
    if (!status) status = engine_wait_synced(t->e, q.seq, &error);
    engine_leave(t->e);
    if (!status) renewer_finish(r, &(uint8_t){job.applied ? TAG_TRUE : TAG_FALSE});
    return !status;
}

static bool write_call(const vel_renewer *r, const renewal_target *t, vel_buffer *out) {
    static const uint8_t event[] = {4, FIXINT_ZERO + EVENT_RENEW};
    static const uint8_t unused[] = {FIXINT_ZERO, FIXINT_ZERO};
    if (buffer_append(out, t->head, t->head_size)) return false;
    if (!container_begin(out) || buffer_append(out, event, sizeof event)) return false;
    size_t jobs = out->size;
    if (!container_begin(out) || buffer_reserve(out, LIST_SLACK)) return false;
    out->size = (size_t)(varint_write(out->data + out->size, r->batch_size) - out->data);
    return !buffer_append(out, r->copies.data, r->copies.size) && container_end(true, jobs, out) &&
           !buffer_append(out, unused, sizeof unused) && container_end(true, t->head_size, out);
}

/* A result ends with a bool for each lease. */
static bool is_result(const vel_buffer *reply, uint32_t request, uint32_t leases) {
    uint8_t head[FRAME_HEAD];
    if (reply->size < FRAME_HEAD + RESULT_HEAD_SIZE + leases) return false;
    frame_write_head(head, reply->size - FRAME_HEAD, request, FRAME_RESULT, false);
    return !memcmp(reply->data, head, FRAME_HEAD) &&
           !memcmp(reply->data + FRAME_HEAD, RESULT_HEAD, RESULT_HEAD_SIZE);
}

static bool renew_remotely(vel_renewer *r, renewal_target *t) {
    uint8_t stack[FRAME_HEAD + RESULT_HEAD_SIZE + LIST_SLACK + RENEWALS_MAX];
    exchange_state state = {0};
    vel_buffer call = {0}, reply;
    if (++t->request < FIRST_REQUEST) t->request = FIRST_REQUEST;
    buffer_borrow(&reply, stack, sizeof stack);
    bool is_done = write_call(r, t, &call) && call.size <= FRAME_PAYLOAD_MAX &&
                   frame_exchange(t->socket, t->request, FRAME_CALL, call.data, call.size,
                                  t->timeout_ms, &state, &reply) &&
                   is_result(&reply, t->request, r->batch_size);
    exchange_unblock(&state, t->socket.fd);
    if (is_done) renewer_finish(r, reply.data + reply.size - r->batch_size);
    buffer_free(&call);
    buffer_free(&reply);
    return is_done;
}

bool renewer_run(vel_renewer *r, renewal_target *t) {
    while (take_next(r, t->c ? 1 : RENEWALS_MAX))
        if (!(t->c ? renew_here(r, t) : t->socket.fd >= 0 && renew_remotely(r, t))) return true;
    return false;
}
