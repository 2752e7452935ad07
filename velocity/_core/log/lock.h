/* lock.h: the owner's lock, which ensures that only one process at a time owns a data directory.
 *
 * There are two locks (flock): one on the file LOCK, which holds the owner's pid and host, and one
 * on the directory itself. The second is needed because users delete a LOCK that they believe to be
 * stale, and the next process would then lock a new file. A forked child drops its share of the
 * locks immediately (descriptors.h), so they are released when the owner exits or calls
 * lock_release. Where flock cannot be trusted, the owner also holds a lease (lease.h).
 *
 * An owner without a lease and one with a lease may start together, as on a host and in a sandbox.
 * The first writes its line and then looks for .owner, while the second creates .owner and then
 * reads the line. At least one sees the other and gives up. If the first has overwritten the line
 * of the second by then, that one stops writing too, and keeps its acknowledged writes.
 *
 * Threads: taking and releasing require exclusive use of `in`. The rest is thread-safe.
 */
#ifndef VEL_LOCK_H
#define VEL_LOCK_H

#include "base/base.h"
#include "log/directory.h"

/* Acquire the locks. With `synced`, LOCK indicates to read-only followers that this owner may roll
 * back a write until it is durable. Returns VEL_OK with LOCK's descriptor in *fd, for lock_release;
 * VEL_E_LOCKED with *holder_pid (0: unknown); VEL_E_IO; VEL_E_NOMEM; or VEL_E_INVALID if the path
 * is too long. On failure *fd is -1. */
vel_status lock_take(vel_directory *in, bool synced, int *fd, int64_t *holder_pid,
                     vel_error *error);
/* Like lock_take, without LOCK, for a directory into which a database will be moved. */
vel_status lock_take_directory(vel_directory *in, vel_error *error);
/* VEL_OK if the directory has no owner; otherwise returns as lock_take. Writes nothing. Without
 * `watch` it never waits for a heartbeat, and may be wrong about an owner beyond flock's reach. */
vel_status lock_probe(const vel_directory *in, bool watch, int64_t *holder_pid, vel_error *error);
/* Whether there is an owner that passed `synced` to lock_take. Writes nothing. */
bool lock_owner_syncs(const vel_directory *in);
/* Release the locks. `fd` is -1 after lock_take_directory. `in` must still be open. */
void lock_release(vel_directory *in, int fd);

#endif
