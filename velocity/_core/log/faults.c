/* faults.c: see faults.h. */
#include "log/faults.h"

typedef struct {
    int64_t left; /* calls that still succeed */
    int sys_errno, flags;
} fault;

static fault faults[FAULT_POINTS];
uint32_t faults_armed;
static file_watcher file_watching;

vel_status fault_set(int point, int64_t after, int sys_errno, int flags) {
    if (point < 0 || point >= FAULT_POINTS || after < 0 || sys_errno <= 0) return VEL_E_INVALID;
    if (flags & ~(FAULT_ONCE | FAULT_SHORT)) return VEL_E_INVALID;
    if ((flags & FAULT_SHORT) && point != FAULT_WRITE) return VEL_E_INVALID;
    atomic_set_relaxed(&faults[point].left, after);
    atomic_set_relaxed(&faults[point].sys_errno, sys_errno);
    atomic_set_relaxed(&faults[point].flags, flags);
    __atomic_fetch_or(&faults_armed, 1u << point, __ATOMIC_RELEASE);
    return VEL_OK;
}

void fault_clear(void) { __atomic_fetch_and(&faults_armed, WATCHED, __ATOMIC_RELEASE); }

void file_watch(file_watcher watcher) {
    atomic_set_release(&file_watching, watcher);
    if (watcher) __atomic_fetch_or(&faults_armed, WATCHED, __ATOMIC_RELEASE);
    else __atomic_fetch_and(&faults_armed, ~WATCHED, __ATOMIC_RELEASE);
}

static int fault_count(int point, int *flags) {
    fault *f = &faults[point];
    int64_t left = __atomic_fetch_sub(&f->left, 1, __ATOMIC_ACQ_REL);
    if (left > 0) return 0;
    *flags = atomic_get_relaxed(&f->flags);
    if (*flags & FAULT_ONCE) {
        __atomic_fetch_and(&faults_armed, ~(1u << point), __ATOMIC_ACQ_REL);
        if (left < 0) return 0; /* another thread consumed the single failure */
    }
    return atomic_get_relaxed(&f->sys_errno);
}

int call_begin_armed(file_call *c, uint32_t how, fault_point point, const char *path,
                     const char *to) {
    if (how & WATCHED) c->watcher = atomic_get_acquire(&file_watching);
    if (c->watcher) {
        c->event = (file_event){point, path, to, false, 0};
        c->watcher(&c->event);
    }
    return how & 1u << point ? fault_count(point, &c->flags) : 0;
}
