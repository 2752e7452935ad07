/* reserve.c: see reserve.h. */
#include "log/reserve.h"

#include "log/fence.h"
#include "log/manifest.h"

#define PAGE ((uint64_t)4096)
#define OPEN_BYTES (2 * PAGE)    /* LOCK and the first SESSIONS */
#define SHARE_MIN (3 * PAGE)
#define SHARE_STEP (4 * PAGE)
#define SHARE_DIVISOR 16u        /* the reserve is 1/16 of the log, up to SHARE_MAX */
#define SHARE_MAX ((uint64_t)16 << 20)
#define ALLOWANCE_MIN (8 * PAGE)
#define MARGIN_DIVISOR 64u       /* see kept_from */
#define MARGIN_MANIFESTS 3u

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }
static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }
static uint64_t excess(uint64_t a, uint64_t b) { return a > b ? a - b : 0; }
static uint64_t round_to_pages(uint64_t bytes) { return (bytes + PAGE - 1) & ~(PAGE - 1); }

void reserve_open(vel_reserve *r, const vel_directory *directory) {
    *r = (vel_reserve){.directory = directory};
    pthread_mutex_init(&r->lock, NULL);
}

void reserve_close(vel_reserve *r) { pthread_mutex_destroy(&r->lock); }

static uint64_t open_bytes(const vel_reserve *r) {
    return OPEN_BYTES + (fence_lease(r->directory) ? LEASE_BLOCKS * PAGE : 0);
}

/* The part of the reserve that depends on the log. */
static uint64_t share(uint64_t log_bytes) {
    return smaller(log_bytes / SHARE_DIVISOR, SHARE_MAX) & ~(SHARE_STEP - 1);
}

static uint64_t least_size(const vel_reserve *r) {
    return open_bytes(r) + r->metadata_bytes + SHARE_MIN;
}

static uint64_t allowance(reserve_use use, uint64_t log_bytes) {
    return ALLOWANCE_MIN + share(log_bytes) / (use == RESERVE_JOBS ? 2 : 4);
}

/* The output of a segment of that size, after the log has grown by `growth`. */
static uint64_t output_size(const vel_reserve *r, uint64_t segment, uint64_t growth) {
    return round_to_pages(smaller(r->live_bytes + growth, segment));
}

static uint64_t size_for_deletes(const vel_reserve *r, uint64_t segment, uint64_t growth) {
    if (!segment) return 0;
    return least_size(r) + output_size(r, segment, growth) +
           allowance(RESERVE_DELETES, r->log_bytes + growth);
}

/* The size of a complete reserve, after the log has grown by `growth`. */
static uint64_t full_size(const vel_reserve *r, uint64_t growth) {
    uint64_t size = least_size(r) + share(r->log_bytes + growth);
    if (r->segments.for_jobs)  /* the completed jobs also leave tombstones */
        size += output_size(r, r->segments.for_jobs, growth) + 2 * ALLOWANCE_MIN;
    return larger(size, size_for_deletes(r, r->segments.for_deletes, growth));
}

/* The bytes that a loan must leave. They include a margin, because another program can take the
 * space of each replaced manifest. */
static uint64_t kept_from(const reserve_loan *loan) {
    const vel_reserve *r = loan->reserve;
    if (!loan->size) return 0;
    uint64_t manifests = smaller(MARGIN_MANIFESTS * r->metadata_bytes, share(r->log_bytes) / 8);
    uint64_t margin = larger(manifests, share(r->log_bytes) / MARGIN_DIVISOR);
    return open_bytes(r) + r->metadata_bytes + round_to_pages(margin);
}

static void measure(vel_reserve *r) {
    uint64_t manifest = file_allocated(r->directory, "MANIFEST");
    uint64_t sessions = file_allocated(r->directory, "SESSIONS");
    r->metadata_bytes = round_to_pages(manifest > sessions ? manifest : sessions);
    r->held = file_allocated(r->directory, RESERVE_NAME);
}

static void resize(vel_reserve *r, uint64_t size) {
    if (size > r->held) {
        if (r->loans) return;
        /* The blocks of a file that was just replaced may not be reported as free yet. */
        uint64_t available = file_system_free(r->directory->fd) & ~(PAGE - 1);
        if (available < r->metadata_bytes) available = r->metadata_bytes;
        size = r->held + smaller(size - r->held, available);
    }
    if (size == r->held || r->directory->read_only || !manifest_exists(r->directory)) return;
    file_set_allocated(r->directory, RESERVE_NAME, size);
    r->held = file_allocated(r->directory, RESERVE_NAME);
}

static void fit(vel_reserve *r) {
    measure(r);
    r->postponed = r->postponed && file_system_free(r->directory->fd) / 2 < full_size(r, 0);
    if (r->postponed) return;
    /* A database that has never stored a document has no reserve. */
    if (!r->log_bytes && !file_exists(r->directory, RESERVE_NAME)) return;
    uint64_t before = larger(r->held, r->fitted);
    uint64_t kept = smaller(before, size_for_deletes(r, r->segments.largest, 0));
    r->fitted = larger(full_size(r, 0), kept);
    resize(r, r->fitted);
}

void reserve_fit(vel_reserve *r, uint64_t log_bytes, uint64_t live_bytes) {
    pthread_mutex_lock(&r->lock);
    r->debt = excess(r->debt, excess(r->log_bytes, log_bytes));
    r->log_bytes = log_bytes;
    r->live_bytes = live_bytes;
    r->postponed = log_bytes && !file_exists(r->directory, RESERVE_NAME);
    fit(r);
    pthread_mutex_unlock(&r->lock);
}

void reserve_recover_debt(vel_reserve *r) {
    pthread_mutex_lock(&r->lock);
    r->debt = excess(r->fitted, r->held);
    pthread_mutex_unlock(&r->lock);
}

void reserve_set_segments(vel_reserve *r, reserve_segments segments) {
    pthread_mutex_lock(&r->lock);
    r->segments = segments;
    pthread_mutex_unlock(&r->lock);
}

void reserve_grow(vel_reserve *r, uint64_t bytes) {
    pthread_mutex_lock(&r->lock);
    r->log_bytes += bytes;
    r->live_bytes += bytes;
    if (r->held < full_size(r, 0)) fit(r);
    pthread_mutex_unlock(&r->lock);
}

uint64_t reserve_shortfall(vel_reserve *r, uint64_t bytes) {
    pthread_mutex_lock(&r->lock);
    uint64_t missing = r->postponed ? 0 : excess(full_size(r, bytes), r->held);
    pthread_mutex_unlock(&r->lock);
    return missing;
}

static bool fits(const vel_reserve *r, uint64_t bytes) {
    return file_system_free(r->directory->fd) >= excess(least_size(r) + bytes, r->held);
}

/* Jobs leave half of the share for deletes. A batch of deletes that exceeds the allowance must
 * leave enough for compaction, or nothing could repay it. */
static bool may_borrow(const vel_reserve *r, reserve_use use, uint64_t size) {
    uint64_t limit = allowance(use, r->log_bytes);
    if (use == RESERVE_JOBS) return r->debt < limit && fits(r, size + share(r->log_bytes) / 2);
    if (r->debt + size <= limit) return true;
    return !r->debt && fits(r, size + output_size(r, r->segments.for_deletes, 0));
}

bool reserve_admit(vel_reserve *r, reserve_use use, uint64_t bytes) {
    pthread_mutex_lock(&r->lock);
    uint64_t size = round_to_pages(bytes);
    bool admits = may_borrow(r, use, size);
    if (admits) {
        r->debt += size;
        r->recent_debt += size;
    }
    pthread_mutex_unlock(&r->lock);
    return admits;
}

bool reserve_admit_metadata(vel_reserve *r, uint64_t bytes) {
    pthread_mutex_lock(&r->lock);
    measure(r);
    uint64_t needed = r->metadata_bytes + 2 * round_to_pages(bytes);
    bool admits = file_system_free(r->directory->fd) >= excess(needed, r->held);
    pthread_mutex_unlock(&r->lock);
    return admits;
}

void reserve_begin_pass(vel_reserve *r) {
    pthread_mutex_lock(&r->lock);
    r->recent_debt = 0;
    pthread_mutex_unlock(&r->lock);
}

void reserve_renew_allowance(vel_reserve *r) {
    pthread_mutex_lock(&r->lock);
    r->debt = smaller(r->debt, r->recent_debt);
    pthread_mutex_unlock(&r->lock);
}

/* Free space for the next attempt, unless the operation cannot fit. The step doubles, because the
 * file system has its own overhead, and another program may take the space first. */
static bool borrow(reserve_loan *loan) {
    vel_reserve *r = loan->reserve;
    measure(r);
    uint64_t before = r->held, available = excess(before, kept_from(loan));
    uint64_t missing = round_to_pages(excess(loan->size, file_system_free(r->directory->fd)));
    uint64_t step = PAGE << loan->retries;
    if (missing > available || step > SHARE_MAX) return false;
    resize(r, before - smaller(missing > step ? missing : step, available));
    if (r->held >= before) return false;
    loan->borrowed += before - r->held;
    if (!loan->retries++) r->loans++;
    return true;
}

bool reserve_retry(reserve_loan *loan, bool failed, const vel_error *error) {
    vel_reserve *r = loan->reserve;
    bool full = failed && error && file_error_is_disk_full(error);
    if (!full && !loan->retries) return false;
    pthread_mutex_lock(&r->lock);
    bool retries = full && borrow(loan);
    if (!retries && loan->retries) {
        r->loans--;
        resize(r, r->held + loan->borrowed);
    }
    pthread_mutex_unlock(&r->lock);
    return retries;
}
