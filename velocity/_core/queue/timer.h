/* timer.h: begins and ends waits for jobs (db/waiters.h), and runs the engine's job timer.
 *
 * The timer is one thread, which starts with the first waiter. It sleeps until the next due time or
 * deadline of a queue that has waiters, and then does its upkeep (upkeep.h). It wakes one waiter
 * for what it cannot do: to enqueue the jobs of a schedule, or to write to a replica.
 *
 * Threads: any, without the GIL. The functions take commit_lock.
 */
#ifndef VEL_QUEUE_TIMER_H
#define VEL_QUEUE_TIMER_H

#include "db/engine.h"

/* Wait for a job. The waiter's `topics`, `deadline` and `wake` must be set. Unless the outcome is
 * known, or the deadline has passed, it is woken after this returns. Returns false, with nothing
 * done, if the mode forbids waiting for the lock or reading an index page. */
bool job_wait_begin(vel_engine *e, vel_collection *c, vel_waiter *w, call_mode mode);
/* Wake a waiter with WAIT_NOTHING, unless it has been woken. Either way `wake` has returned.
 * Returns false as job_wait_begin does. */
bool job_wait_end(vel_engine *e, vel_waiter *w, call_mode mode);
/* Wake all waiters and stop the timer, when the engine closes. */
void job_timer_stop(vel_engine *e);

#endif
