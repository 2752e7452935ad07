/* job.c: see job.h. */
#include "serve/job.h"

#include <unistd.h>

vel_job *job_new(uint32_t request, uint8_t kind, const void *payload, size_t size) {
    vel_job *job = calloc(1, sizeof *job);
    if (!job) return NULL;
    job->request = request;
    job->kind = kind;
    job->held = size;
    job->references = 1;
    if (size && buffer_copy(&job->payload, payload, size)) {
        free(job);
        return NULL;
    }
    return job;
}

static void arrival_free(vel_arrival *a) {
    if (a->socket >= 0) close(a->socket);
    if (a->relay >= 0) close(a->relay);
    tls_free(a->tls);
    buffer_free(&a->names);
    free(a);
}

static void free_list(vel_job *first) {
    for (vel_job *job = first, *next; job; job = next) {
        next = job->next;
        job_free(job);
    }
}

void job_free(vel_job *job) {
    if (__atomic_sub_fetch(&job->references, 1, __ATOMIC_ACQ_REL)) return;
    if (job->end) job_free(job->end);
    if (job->arrival) arrival_free(job->arrival);
    free_list(job->members);
    buffer_free(&job->payload);
    buffer_free(&job->reply);
    free(job);
}

void job_queue_open(vel_job_queue *l) {
    *l = (vel_job_queue){0};
    pthread_mutex_init(&l->lock, NULL);
    cond_init(&l->wake);
}

void job_queue_close(vel_job_queue *l) {
    free_list(l->first);
    pthread_cond_destroy(&l->wake);
    pthread_mutex_destroy(&l->lock);
}

void job_queue_put(vel_job_queue *l, vel_job *job) {
    job->next = NULL;
    leaf_lock(&l->lock);
    if (l->last) l->last->next = job;
    else l->first = job;
    l->last = job;
    l->count++;
    bool wake = l->waiting != 0;
    pthread_mutex_unlock(&l->lock);
    if (wake) pthread_cond_signal(&l->wake);
}

vel_job *job_queue_take(vel_job_queue *l, int64_t ns, bool all) {
    int64_t end = ns > 0 ? clock_monotonic_ns() + ns : 0;
    leaf_lock(&l->lock);
    l->waiting++;
    while (!l->first && !l->ended && ns) {
        if (ns < 0) {
            pthread_cond_wait(&l->wake, &l->lock);
        } else {
            int64_t left = end - clock_monotonic_ns();
            if (left <= 0) break;
            cond_wait_ns(&l->wake, &l->lock, left);
        }
    }
    l->waiting--;
    vel_job *job = l->first;
    if (job) {
        l->first = all ? NULL : job->next;
        l->count = all ? 0 : l->count - 1;
        if (!l->first) l->last = NULL;
    }
    pthread_mutex_unlock(&l->lock);
    return job;
}

bool job_queue_is_backlogged(vel_job_queue *l) {
    leaf_lock(&l->lock);
    bool backlogged = l->count >= l->waiting;
    pthread_mutex_unlock(&l->lock);
    return backlogged;
}

void job_queue_end(vel_job_queue *l) {
    leaf_lock(&l->lock);
    l->ended = true;
    pthread_mutex_unlock(&l->lock);
    pthread_cond_broadcast(&l->wake);
}
