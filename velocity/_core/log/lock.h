/* lock.h: the owner's lock. Only one process at a time has a data directory open.
 *
 * There are two locks (flock): one on the file LOCK, which holds the owner's pid and host, and one
 * on the directory itself. The second is needed because people delete LOCK when they think it is
 * stale, and the next process would lock a new file. A fork gives up its share of the locks at
 * once (descriptors.h). So they are free when the owner exits or calls lock_release.
 *
 * Thread-safe.
 */
#ifndef VEL_LOCK_H
#define VEL_LOCK_H

#include "base/base.h"
#include "log/directory.h"

/* Take the locks. With `synced`, LOCK tells readers that this owner may undo a write until it is on
 * disk. Returns VEL_OK with LOCK's descriptor in *fd, for lock_release; VEL_E_LOCKED with
 * *holder_pid (0: unknown); VEL_E_IO; VEL_E_NOMEM; or VEL_E_INVALID: the path is too long. *fd is
 * -1 after a failure. */
vel_status lock_take(const vel_directory *in, bool synced, int *fd, int64_t *holder_pid,
                     vel_error *error);
/* VEL_OK if nobody owns the directory, else as lock_take. Writes nothing. */
vel_status lock_probe(const vel_directory *in, int64_t *holder_pid, vel_error *error);
/* Whether there is an owner that has said `synced`. Writes nothing. */
bool lock_owner_syncs(const vel_directory *in);
/* Release the locks. An fd below 0 is ignored. `in` must still be open. */
void lock_release(const vel_directory *in, int fd);

#endif
