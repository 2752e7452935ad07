/* pressure.c: see pressure.h. */
#include "base/pressure.h"

#include "platform/cgroup.h"
#include "platform/pages.h"

#define BYTES_PER_NS 8                    /* faster than a thread can fill new pages */
#define FRESH_NS ((int64_t)250000)        /* a measurement is reused for at least this long, */
#define STALE_NS ((int64_t)30000000)      /* and at most for this long */
#define TRIM_NS ((int64_t)100000000)      /* between trims that no refusal depends on */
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
static uint64_t left_for(vel_pressure *p, uint64_t wanted) {
    int64_t measured_at = atomic_get_acquire(&p->measured_at);
    int64_t now = clock_monotonic_ns(), age = now - measured_at;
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
    return size < margin ? size : margin;
}

uint64_t pressure_left(uint64_t wanted) { return left_for(pressure_state, wanted); }

bool pressure_admits(uint64_t held, uint64_t more) {
    vel_pressure *p = pressure_state;
    uint64_t wanted = more + margin_for(p, held + more);
    return left_for(p, wanted) >= wanted || trim_and_measure(p) >= wanted;
}

bool pressure_admits_growth(vel_growth *g) {
    vel_pressure *p = pressure_state;
    uint64_t resize = g->entries * RESIZE_BYTES;
    if (resize > g->most_left / RESIZE_SHARE) resize = g->most_left / RESIZE_SHARE;
    uint64_t left = left_for(p, atomic_get_relaxed(&p->margin) + resize);
    if (left > g->most_left && left != UINT64_MAX) g->most_left = left;
    uint64_t size = left < g->most_left ? g->most_left - left : 0;
    if (size < PRESSURE_MIN) return true;
    if (resize > size / RESIZE_SHARE) resize = size / RESIZE_SHARE;
    uint64_t wanted = margin_for(p, size) + resize;
    return left >= wanted || trim_and_measure(p) >= wanted;
}
