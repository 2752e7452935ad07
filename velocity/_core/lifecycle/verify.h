/* verify.h: reads a whole database directory and reports every problem, without changing it.
 *
 * Thread-safe: accesses only its arguments. It reads entire files, so call it without the GIL.
 */
#ifndef VEL_VERIFY_H
#define VEL_VERIFY_H

#include "base/base.h"

/* Called for each problem, at `offset` bytes into the file. The strings are valid during the
 * call. */
typedef void (*verify_report)(void *context, const char *path, uint64_t offset, const char *what);
/* Read and check a directory, passing each problem to `report`. Takes no lock. If the directory has
 * or gains an owner, files may change or disappear while they are read, which can cause false
 * reports. Returns VEL_E_INVALID if it is not a database. *records receives the number of puts and
 * deletes read. */
vel_status verify_directory(const char *path, uint64_t *records, verify_report report,
                            void *context, vel_error *error);

#endif
