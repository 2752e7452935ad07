/* pressure.c: see pressure.h. */
#include "base/pressure.h"

#include "platform/cgroup.h"
#include "platform/pages.h"

#define BYTES_PER_NS 8                    /* faster than a thread can fill new pages */
#define FRESH_NS ((int64_t)250000)        /* a measurement is reused for at least this long, */
#define STALE_NS ((int64_t)30000000)      /* and at most for this long */
#define TRIM_NS ((int64_t)100000000)      /* between trims that no refusal depends on */
#define RESERVED_NS ((int64_t)1000000000) /* the lifetime of a reservation, */
#define RENEW_NS (RESERVED_NS / 16)       /* which is renewed at most this often */
/* A dict copies its table in one step. That takes these bytes for each entry, and at most this
 * share of the memory of its keys and values. */
#define RESIZE_BYTES 40u
#define RESIZE_SHARE 4u
#define MARGIN_USUAL ((uint64_t)16 << 20)

static vel_pressure own;
vel_pressure *pressure_state = &own;

void pressure_open(const char *groups, uint64_t limit) {
    vel_pressure *p = pressure_state;
    uint64_t margin = limit / 16 < MARGIN_USUAL ? limit / 16 : MARGIN_USUAL;
    atomic_set_relaxed(&p->margin, margin > limit / 64 ? margin : limit / 64);
    atomic_set_relaxed(&p->trim_buffers, &buffers_trim);
    atomic_set_relaxed(&p->measured_at, 0);
    if (groups != atomic_get_relaxed(&p->groups))
        for (size_t i = 0; i < PRESSURE_THREADS; i++)
            atomic_set_relaxed(&p->reservations[i].expires_at, 0);
    atomic_set_release(&p->groups, groups);
}

static uint64_t measure(vel_pressure *p) {
    uint64_t least = UINT64_MAX;
    for (const char *at = atomic_get_acquire(&p->groups); at && *at; at += strlen(at) + 1) {
        uint64_t left = platform_cgroup_left(at);
        if (left < least) least = left;
    }
    atomic_set_relaxed(&p->left, least);
    atomic_set_release(&p->measured_at, clock_monotonic_ns());
    return least;
}

static uint64_t trim_and_measure(vel_pressure *p) {
    void (*trim_buffers)(void) = atomic_get_relaxed(&p->trim_buffers);
    trim_buffers();  /* marks the pooled arrays as unused */
    trim_buffers();
    platform_trim_heap();
    atomic_set_relaxed(&p->trimmed_at, clock_monotonic_ns());
    return measure(p);
}

/* The bytes that are left. The figure is old only if more than `wanted` must still be left. */
static uint64_t left_for(vel_pressure *p, uint64_t wanted, int64_t now) {
    int64_t age = now - atomic_get_acquire(&p->measured_at);
    uint64_t left = atomic_get_relaxed(&p->left);
    if (age < FRESH_NS) return left;
    if (age < STALE_NS && left > wanted + (uint64_t)age * BYTES_PER_NS) return left;
    left = measure(p);
    /* What a refused call has freed would otherwise count as used when the next one begins. */
    bool trims = left < wanted && now - atomic_get_relaxed(&p->trimmed_at) > TRIM_NS;
    return trims ? trim_and_measure(p) : left;
}

/* The bytes that a call of this size must leave. */
static uint64_t margin_for(const vel_pressure *p, uint64_t size) {
    uint64_t margin = atomic_get_relaxed(&p->margin);
    if (size < PRESSURE_MIN) return 0;
    return size + PRESSURE_STEP < margin ? size + PRESSURE_STEP : margin;
}

/* Return the bytes that other threads have reserved. Sets *mine to this thread's slot, or NULL. */
static uint64_t reserved_by_others(vel_pressure *p, int64_t now, vel_reservation **mine) {
    uintptr_t self = (uintptr_t)pthread_self();
    uint64_t bytes = 0;
    *mine = NULL;
    for (uint32_t i = 0, used = atomic_get_seq(&p->slots_used); i < used; i++) {
        vel_reservation *r = &p->reservations[i];
        if (atomic_get_seq(&r->expires_at) <= now) continue;
        if (atomic_get_seq(&r->thread) == self) *mine = r;
        else bytes += atomic_get_seq(&r->bytes);
    }
    return bytes;
}

/* Returns NULL if all slots are in use. */
static vel_reservation *take_slot(vel_pressure *p, int64_t now) {
    for (uint32_t i = 0; i < PRESSURE_THREADS; i++) {
        vel_reservation *r = &p->reservations[i];
        int64_t seen = atomic_get_seq(&r->expires_at);
        if (seen > now || !atomic_swap(&r->expires_at, &seen, now + RESERVED_NS)) continue;
        atomic_set_seq(&r->bytes, 0);
        atomic_set_seq(&r->thread, (uintptr_t)pthread_self());
        uint32_t used = atomic_get_seq(&p->slots_used);
        while (used <= i && !atomic_swap(&p->slots_used, &used, i + 1)) {}
        return r;
    }
    return NULL;
}

/* Returns whether the reservation has grown. Other threads read the slot at every check, so it is
 * rounded, and written only when necessary. */
static bool reserve(vel_reservation *r, uint64_t more, int64_t now) {
    uint64_t bytes = more / PRESSURE_MIN * PRESSURE_MIN + PRESSURE_STEP;
    uint64_t before = atomic_get_relaxed(&r->bytes);
    if (atomic_get_relaxed(&r->expires_at) < now + RESERVED_NS - RENEW_NS)
        atomic_set_seq(&r->expires_at, now + RESERVED_NS);
    if (bytes != before) atomic_set_seq(&r->bytes, bytes);
    return bytes > before;
}

static bool has_left(vel_pressure *p, uint64_t wanted, int64_t now, vel_reservation **mine) {
    uint64_t all = wanted + reserved_by_others(p, now, mine);
    if (left_for(p, all, now) >= all) return true;
    uint64_t left = trim_and_measure(p);
    return left >= wanted + reserved_by_others(p, now, mine);
}

/* Reserve `more` bytes if they and `margin` are left. A thread that has raised its reservation
 * checks again, so of two that do so concurrently, at least one counts the other's. */
static bool admit(vel_pressure *p, uint64_t more, uint64_t margin, int64_t now) {
    vel_reservation *mine;
    bool fits = has_left(p, more + margin, now, &mine);
    if (fits && !mine) mine = take_slot(p, now);
    if (fits && mine && reserve(mine, more, now)) fits = has_left(p, more + margin, now, &mine);
    if (fits) return true;
    pressure_release(PRESSURE_STEP);  /* the first step of its next call is not checked */
    platform_trim_heap_on_free();  /* else each refused thread would keep a part of the margin */
    return false;
}

uint64_t pressure_left(uint64_t wanted) {
    return left_for(pressure_state, wanted, clock_monotonic_ns());
}

bool pressure_admits(uint64_t held, uint64_t more) {
    vel_pressure *p = pressure_state;
    return admit(p, more, margin_for(p, held + more), clock_monotonic_ns());
}

void pressure_release(uint64_t bytes) {
    vel_reservation *mine;
    if (!pressure_is_on()) return;
    reserved_by_others(pressure_state, clock_monotonic_ns(), &mine);
    if (mine && atomic_get_relaxed(&mine->bytes) > bytes) atomic_set_seq(&mine->bytes, bytes);
}

bool pressure_admits_growth(vel_growth *g) {
    vel_pressure *p = pressure_state;
    uint64_t resize = g->entries * RESIZE_BYTES;
    if (resize > g->most_left / RESIZE_SHARE) resize = g->most_left / RESIZE_SHARE;
    int64_t now = clock_monotonic_ns();
    uint64_t left = left_for(p, atomic_get_relaxed(&p->margin) + resize, now);
    if (left > g->most_left && left != UINT64_MAX) g->most_left = left;
    uint64_t size = left < g->most_left ? g->most_left - left : 0;
    if (size < PRESSURE_MIN) return true;
    if (resize > size / RESIZE_SHARE) resize = size / RESIZE_SHARE;
    return admit(p, 0, margin_for(p, size) + resize, now);
}
