/* lease.h: ownership of a directory by heartbeat, for file systems whose locks cannot be trusted.
 * docs/internals/ownership.md has the argument and its assumptions.
 *
 *   .owner/            created with mkdir, which only one process wins
 *   .owner/SESSION.N   the heartbeat: the holder renames it to N + 1, and a successor unlinks it
 *   .owner/SESSION/    the transit directory, through which the holder moves every file that it
 *                      creates, renames or removes
 *
 * A successor must remove all three, so the file system itself rejects the calls of a replaced
 * holder, however long they were delayed.
 *
 * The heartbeat needs neither the GIL, the engine's locks nor disk space. `restore` and `repair`
 * hold a lease on their target, and each engine of a cluster node has its own. Read-only processes
 * take none.
 *
 * Thread-safe. A forked child must not use its parent's lease.
 */
#ifndef VEL_LEASE_H
#define VEL_LEASE_H

#include "base/base.h"
#include "log/directory.h"

#define LEASE_NAME ".owner"
#define LEASE_BLOCKS 2  /* its disk space */

typedef struct owner_lease owner_lease;

/* Whether the directory has a lease, whose holder may be dead. */
bool lease_exists(const vel_directory *in);
/* Whether the holder is alive. With `watch`, this waits for its next heartbeat or the timeout.
 * Otherwise it counts as alive unless it is known to be dead. Writes nothing. Requires: no process
 * of this kernel has an exclusive flock on the directory. */
bool lease_is_held(const vel_directory *in, bool watch);

/* Acquire the lease and start its heartbeat, after watching a previous holder. Sets *timed_out if
 * that holder may only be paused. Returns VEL_OK; VEL_E_LOCKED, without filling *error; VEL_E_IO;
 * or VEL_E_NOMEM. Requires: until lease_release, `in` is open and the caller has an exclusive flock
 * on the directory, if the file system supports one. */
vel_status lease_take(const vel_directory *in, owner_lease **out, bool *timed_out,
                      vel_error *error);
/* Accepts NULL. */
void lease_release(owner_lease *l);

/* Whether the last heartbeat is too recent for a successor to exist. Only reads the clock. */
bool lease_is_current(const owner_lease *l);

/* These return 0 or an errno, and always fail in a replaced holder. */

/* Send a heartbeat now. ESTALE: the holder has been replaced. */
int lease_renew(owner_lease *l);
/* Create an empty file, which replaces any other of that name. */
int lease_create_file(const owner_lease *l, const char *name);
/* A failure or a crash may remove `from`. */
int lease_rename_file(const owner_lease *l, const char *from, const char *to);
int lease_remove_file(const owner_lease *l, const char *name);

#endif
