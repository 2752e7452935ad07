/* thread.h: starts the core's threads.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_THREAD_H
#define VEL_THREAD_H

#include "base/base.h"

/* Start a thread that gets no signals: they belong to the interpreter. Its stack has the same size
 * on every platform, enough to run Python code. Returns an errno. */
int thread_start(pthread_t *thread, void *(*main)(void *), void *context);

#endif
