/* verify.h: reads everything in a directory and reports all that is wrong. It changes nothing.
 *
 * Thread-safe: works on its arguments. It reads whole files: without the GIL.
 */
#ifndef VEL_VERIFY_H
#define VEL_VERIFY_H

#include "base/base.h"

/* Called for each problem, `offset` bytes into the file. The texts last for the call. */
typedef void (*verify_report)(void *context, const char *path, uint64_t offset, const char *what);
/* Read and check a directory; each problem is told to `report`. It takes no lock. If the directory
 * has an owner, or gets one, files change and go while they are read. A reported problem may then
 * be false. VEL_E_INVALID when it is not a database. *records: puts and deletes read. */
vel_status verify_directory(const char *path, uint64_t *records, verify_report report,
                            void *context, vel_error *error);

#endif
