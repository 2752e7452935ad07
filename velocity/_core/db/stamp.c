/* stamp.c: see stamp.h. */
#include "db/engine.h"

/* 2026-01-01 in ns since 1970. A clock before this is itself wrong: it stopped without power. */
#define CLOCK_EARLIEST ((int64_t)1767225600 * 1000000000)

/* Whether the timestamps are ahead of a plausible clock. */
static bool are_ahead(const vel_stamps *s, int64_t now) {
    return s->last - now > STAMP_AHEAD_MAX && now > CLOCK_EARLIEST;
}

int64_t stamp_rewind(vel_engine *e) {
    engine_requires_lock(e);
    vel_stamps *s = &e->stamps;
    if (e->options.monotonic_stamps) return s->last;
    int64_t now = clock_wall_ns();  /* the caller's reading predates its wait */
    if (!are_ahead(s, now) || s->unsaved) return s->last;
    for (uint32_t i = 0; i < e->log.count; i++)
        if (e->log.list[i]->cleaned_stamp > now) return s->last;
    if (s->last > s->future) s->future = s->last;
    s->last = now - 1;
    s->steps++;
    return s->last;
}

static void forget_cleaned_after(vel_engine *e, int64_t time) {
    for (uint32_t i = 0; i < e->log.count; i++) {
        if (e->log.list[i]->cleaned_stamp <= time) continue;
        e->log.list[i]->cleaned_stamp = 0;
        e->stamps.unsaved = true;
    }
}

bool stamp_forget_cleaned(vel_engine *e) {
    engine_requires_lock(e);
    int64_t now = clock_wall_ns();
    if (are_ahead(&e->stamps, now)) forget_cleaned_after(e, now);
    return e->stamps.unsaved;
}

bool stamp_step_back(vel_engine *e, int64_t now) {
    engine_requires_lock(e);
    e->stamps.last = now;
    e->stamps.steps++;
    forget_cleaned_after(e, now - 1);
    return e->stamps.unsaved;
}

int64_t stamp_future(const vel_engine *e) {
    engine_requires_lock(e);
    int64_t newest = e->stamps.last > e->stamps.future ? e->stamps.last : e->stamps.future;
    for (uint32_t i = 0; i < e->log.count; i++)
        if (e->log.list[i]->max_stamp > newest) newest = e->log.list[i]->max_stamp;
    return newest - clock_wall_ns() > STAMP_AHEAD_MAX ? newest : 0;
}
