/* stamp.c: see stamp.h. */
#include "db/engine.h"

#include "base/random.h"

/* 2026-01-01 in ns since 1970. A clock before this is itself wrong: it stopped without power. */
#define CLOCK_EARLIEST ((int64_t)1767225600 * 1000000000)
#define GAP_MAX (STAMP_AHEAD_MAX / 2)
#define TICK_READINGS 256  /* enough for a clock that counts microseconds to advance */

/* Whether the timestamps are ahead of a plausible clock. */
static bool are_ahead(const vel_stamps *s, int64_t now) {
    return s->last - now > STAMP_AHEAD_MAX && now > CLOCK_EARLIEST;
}

static void rewind_to_clock(vel_engine *e) {
    vel_stamps *s = &e->stamps;
    int64_t now = clock_wall_ns();  /* the caller's reading predates its wait */
    if (!are_ahead(s, now) || s->unsaved) return;
    for (uint32_t i = 0; i < e->log.count; i++)
        if (e->log.list[i]->cleaned_stamp > now) return;
    if (s->last > s->future) s->future = s->last;
    s->last = now - 1;
    s->steps++;
    s->phase = (s->phase + 1) % STAMP_STEP;
    s->started = false;
}

static bool clock_is_stopped(int64_t now) {
    for (int i = 0; i < TICK_READINGS; i++)
        if (clock_wall_ns() != now) return false;
    return true;
}

static uint64_t random_below(uint64_t limit) {
    uint64_t value;
    vel_error error;
    if (random_bytes(&value, sizeof value, &error)) value = (uint64_t)clock_monotonic_ns();
    return value % limit;
}

static void start(vel_stamps *s) {
    int64_t now = clock_wall_ns();
    if (!s->last) s->phase = (uint8_t)random_below(STAMP_STEP);
    if (now <= s->last || clock_is_stopped(now))
        s->last = (now > s->last ? now : s->last) + (int64_t)random_below(GAP_MAX);
}

int64_t stamp_floor(vel_engine *e, int64_t now) {
    engine_requires_lock(e);
    vel_stamps *s = &e->stamps;
    if (!e->options.monotonic_stamps) {
        if (s->last - now > STAMP_AHEAD_MAX) rewind_to_clock(e);
        if (!s->started) start(s);
    }
    s->started = true;
    return now > s->last ? now - 1 : s->last;
}

int64_t stamp_to_store(const vel_engine *e) {
    engine_requires_lock(e);
    const vel_stamps *s = &e->stamps;
    if (e->options.deterministic || e->options.monotonic_stamps) return s->last;
    return s->last + ((s->phase - s->last) & (STAMP_STEP - 1));
}

void stamp_recover(vel_engine *e, int64_t stored, bool closed_cleanly) {
    engine_requires_lock(e);
    e->stamps.last = stored;
    /* A rewind just before the crash may have taken the next phase. */
    e->stamps.phase = (uint8_t)(((uint64_t)stored + (closed_cleanly ? 0 : 2)) % STAMP_STEP);
}

void stamp_note_recovered(vel_engine *e) {
    engine_requires_lock(e);
    stamp_note(&e->stamps, e->stamps.last);
    for (uint32_t i = 0; i < e->log.count; i++) stamp_note(&e->stamps, e->log.list[i]->max_stamp);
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
