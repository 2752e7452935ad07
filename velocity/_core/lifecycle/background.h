/* background.h: the threads of an engine: a flusher, and three more once they are wanted.
 *
 * The flusher syncs the log every flush_interval, seals full segments, removes expired documents,
 * frees what readers held and gives back memory that large documents have left. The compactor
 * rewrites segments when there is enough garbage. The preparer gets memory and room in the log
 * ready before writes need them. After a second without a write the flusher gives these back. The
 * preparer also retries what a full or failing disk has refused. The keeper writes and joins runs
 * (checkpoint.h). All four sleep without a deadline while they have nothing to do.
 *
 * Threads: the thread that opens or closes the engine calls start and stop. It holds no lock,
 * because the four threads take the engine's locks.
 */
#ifndef VEL_BACKGROUND_H
#define VEL_BACKGROUND_H

#include "base/base.h"

struct vel_engine;

/* VEL_OK, or VEL_E_IO when a thread cannot be started: then none runs. */
vel_status background_start(struct vel_engine *e, vel_error *error);
/* Let the threads finish what they are doing, and join them. Called once. */
void background_stop(struct vel_engine *e);

#endif
