/* thread.h: starts the core's threads.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_THREAD_H
#define VEL_THREAD_H

#include "base/base.h"

/* Start a thread with signals blocked, since the interpreter handles them. Its stack has the same
 * size on every platform, enough to run Python code. Returns 0 or an errno value. */
int thread_start(pthread_t *thread, void *(*main)(void *), void *context);

#endif
