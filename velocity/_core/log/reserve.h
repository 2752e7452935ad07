/* reserve.h: the file RESERVE, which holds disk space for opening, deleting and compacting.
 *
 * Any program can take free space, so the reserve is allocated. An operation that fails on a full
 * disk borrows from it: the file shrinks by what is missing, the operation is repeated, and the
 * file takes back what is free afterwards. The file is never read or synced. Failing to resize it
 * is not an error, and recovery does not depend on it.
 *
 * Thread-safe. No other lock is taken while `lock` is held.
 */
#ifndef VEL_RESERVE_H
#define VEL_RESERVE_H

#include "log/fileio.h"

#define RESERVE_NAME "RESERVE"

typedef struct {
    const vel_directory *directory;
    pthread_mutex_t lock;
    uint64_t held;            /* allocated bytes of the file */
    uint64_t log_bytes;       /* the size of the log, which determines that of the reserve */
    uint64_t metadata_bytes;  /* the size of MANIFEST or SESSIONS, whichever is larger */
    uint32_t loans;           /* the file does not grow while there are any */
} vel_reserve;

/* One operation's use of the reserve. The caller sets the first two fields and zeroes the rest. */
typedef struct {
    vel_reserve *reserve;
    /* The bytes that the operation adds. 0 for one that is required to open the database or to
     * remove segments: only those may use the last part of the reserve. */
    uint64_t size;
    uint64_t borrowed;
    uint32_t retries;
} reserve_loan;

void reserve_open(vel_reserve *r, const vel_directory *directory);
void reserve_close(vel_reserve *r);
/* Resize the file for a log of that size, as far as the disk has space. */
void reserve_fit(vel_reserve *r, uint64_t log_bytes);
/* Like reserve_fit, after the log has grown by `bytes`. */
void reserve_grow(vel_reserve *r, uint64_t bytes);
/* The disk space that reserve_grow would require. */
uint64_t reserve_shortfall(vel_reserve *r, uint64_t bytes);
/* Call after every attempt of an operation, and repeat the operation while it returns true. Each
 * retry shrinks the file. failed: the attempt set *error (may be NULL), and is safe to repeat. */
bool reserve_retry(reserve_loan *loan, bool failed, const vel_error *error);

#endif
