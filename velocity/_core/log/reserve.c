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

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }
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

/* The size of a complete reserve, after the log has grown by `growth`. */
static uint64_t full_size(const vel_reserve *r, uint64_t growth) {
    uint64_t size = least_size(r) + share(r->log_bytes + growth);
    if (!r->segment_bytes) return size;
    uint64_t rewritten = round_to_pages(smaller(r->live_bytes + growth, r->segment_bytes));
    return size + rewritten + 2 * ALLOWANCE_MIN;  /* the completed jobs also leave tombstones */
}

/* The bytes that a loan must leave. They include a margin, because another program can take the
 * space of each replaced manifest. */
static uint64_t kept_from(const reserve_loan *loan) {
    const vel_reserve *r = loan->reserve;
    if (!loan->size) return 0;
    return open_bytes(r) + r->metadata_bytes + round_to_pages(share(r->log_bytes) / MARGIN_DIVISOR);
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
    if (r->log_bytes || file_exists(r->directory, RESERVE_NAME)) resize(r, full_size(r, 0));
}

void reserve_fit(vel_reserve *r, uint64_t log_bytes, uint64_t live_bytes) {
    pthread_mutex_lock(&r->lock);
    r->job_debt = excess(r->job_debt, excess(r->log_bytes, log_bytes));
    r->log_bytes = log_bytes;
    r->live_bytes = live_bytes;
    r->postponed = log_bytes && !file_exists(r->directory, RESERVE_NAME);
    fit(r);
    pthread_mutex_unlock(&r->lock);
}

void reserve_set_segment_size(vel_reserve *r, uint64_t bytes) {
    pthread_mutex_lock(&r->lock);
    r->segment_bytes = bytes;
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

/* Half of the share extends the allowance, and the other half is left for deletes. */
bool reserve_admit_jobs(vel_reserve *r, uint64_t bytes) {
    pthread_mutex_lock(&r->lock);
    uint64_t half = share(r->log_bytes) / 2, size = round_to_pages(bytes);
    bool admits = r->job_debt < ALLOWANCE_MIN + half &&
                  r->held + file_system_free(r->directory->fd) >= least_size(r) + half + size;
    if (admits) {
        r->job_debt += size;
        r->recent_debt += size;
    }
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
    r->job_debt = smaller(r->job_debt, r->recent_debt);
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
