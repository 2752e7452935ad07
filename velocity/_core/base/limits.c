/* limits.c: see limits.h. */
#include "base/limits.h"

static pthread_key_t key;  /* its value is the thread's list of limits */
static bool has_key;       /* set while the module is imported */

struct limits_interrupt limits_interrupt;

bool limits_create_key(pthread_key_t *created) {
    if (!has_key) has_key = !pthread_key_create(&key, NULL);
    *created = key;
    return has_key;
}

void limits_use_key(pthread_key_t shared) {
    key = shared;
    has_key = true;
}

void limits_begin(vel_limits *l) {
    *l = (vel_limits){.deadline = LIMITS_NO_DEADLINE, .memory = LIMITS_NO_BUDGET};
}

vel_status limits_enter(vel_limits *l) {
    vel_assert(has_key);
    l->next = pthread_getspecific(key);
    return pthread_setspecific(key, l) ? VEL_E_NOMEM : VEL_OK;
}

/* Coroutines leave their limits in any order. */
void limits_leave(vel_limits *l) {
    vel_limits *before = pthread_getspecific(key);
    if (before == l) {
        pthread_setspecific(key, l->next);  /* cannot fail: the thread has its slot */
        if (!l->next) pressure_release(0);
        return;
    }
    while (before && before->next != l) before = before->next;
    if (before) before->next = l->next;
}

void limits_cancel(vel_limits *l) { atomic_set_release(&l->cancelled, 1); }

vel_limits *limits_current(void) {
    vel_limits *l = has_key ? pthread_getspecific(key) : NULL;
    while (l && l->running && *l->running != l->owner) l = l->next;
    return l;
}

static limit_kind exceeded(vel_limits *l) {
    for (int64_t now = 0; l; l = l->outer) {
        if (!now && l->deadline != LIMITS_NO_DEADLINE) now = clock_monotonic_ns();
        if (atomic_get_acquire(&l->cancelled)) return LIMIT_CANCELLED;
        if (now >= l->deadline) return LIMIT_TIME;
    }
    return LIMIT_NONE;
}

vel_status limits_check(void) {
    if (vel_unlikely(atomic_get_relaxed(&limits_interrupt.state) == INTERRUPT_PENDING) &&
        limits_is_main_thread())
        return VEL_E_STOPPED;
    vel_limits *l = limits_current();
    limit_kind kind = l ? exceeded(l) : LIMIT_NONE;
    if (vel_likely(!kind)) return VEL_OK;
    l->exceeded = kind;
    return VEL_E_STOPPED;
}

vel_status limits_hold(uint64_t bytes) {
    vel_limits *l = limits_current();
    if (vel_likely(!l || bytes <= l->memory)) return limits_fit(bytes, 0);
    l->exceeded = LIMIT_MEMORY;
    return VEL_E_STOPPED;
}

bool limits_must_complete(void) {
    const vel_limits *l = limits_current();
    return l && l->must_complete;
}

static bool container_applies(void) { return pressure_is_on() && !limits_must_complete(); }

static vel_status container_exceeded(void) {
    vel_limits *l = limits_current();
    if (l) l->exceeded = LIMIT_CONTAINER;
    return VEL_E_STOPPED;
}

vel_status limits_fit_large(uint64_t held, uint64_t more) {
    return container_applies() && !pressure_admits(held, more) ? container_exceeded() : VEL_OK;
}

vel_status limits_fit_growth(vel_growth *growth) {
    return container_applies() && !pressure_admits_growth(growth) ? container_exceeded() : VEL_OK;
}
