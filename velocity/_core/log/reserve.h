/* reserve.h: the file RESERVE, which holds disk space for opening, deleting and compacting.
 *
 * Any program can take free space, so the reserve is allocated. An operation that fails on a full
 * disk borrows from it: the file shrinks by what is missing, the operation is repeated, and the
 * file takes back what is free afterwards. The file is never read or synced. Failing to resize it
 * is not an error, and recovery does not depend on it.
 *
 * Deletes borrow an allowance, and then wait for compaction to repay it. The rest is for rewriting
 * a segment. Segments are therefore small on a small volume, and the file grows to the size of one
 * before the disk is full. A segment that is larger nevertheless gets a live bitmap instead.
 *
 * A database with a queue has a further part, as large as the live records of one segment. A change
 * of a job logs a copy of it, and borrows for that. The original is then dead, so the rest is still
 * enough to rewrite its segment, which repays the loan. Once jobs have borrowed their allowance,
 * they wait for that.
 *
 * A directory of an earlier release has no reserve, and may need its free space for writes. The
 * file is postponed until it would take at most half of that space.
 *
 * Thread-safe. No other lock is taken while `lock` is held.
 */
#ifndef VEL_RESERVE_H
#define VEL_RESERVE_H

#include "log/fileio.h"

#define RESERVE_NAME "RESERVE"

/* What a frame may borrow for. */
typedef enum { RESERVE_UNUSED, RESERVE_DELETES, RESERVE_JOBS } reserve_use;

/* The sizes of the segments that the reserve is to rewrite, in bytes. */
typedef struct {
    uint64_t for_jobs;        /* 0 without a queue */
    uint64_t for_deletes;     /* 0 while the disk has plenty of space */
    uint64_t largest;         /* likewise. The file does not grow for it, but keeps what it has */
} reserve_segments;

typedef struct {
    const vel_directory *directory;
    pthread_mutex_t lock;
    uint64_t held;            /* allocated bytes of the file */
    uint64_t fitted;          /* what it would have without loans */
    uint64_t log_bytes;       /* the size of the log, which determines that of the reserve */
    uint64_t metadata_bytes;  /* the size of MANIFEST or SESSIONS, whichever is larger */
    uint64_t live_bytes;      /* at least the uncompressed size of the log's live records */
    reserve_segments segments;
    uint64_t debt;            /* bytes that frames have borrowed, and compaction has not repaid */
    uint64_t recent_debt;     /* bytes that they have borrowed since the last pass began */
    bool postponed;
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
void reserve_fit(vel_reserve *r, uint64_t log_bytes, uint64_t live_bytes);
/* Call after the first reserve_fit. What the file lacks counts as borrowed, so that a restart does
 * not renew the allowance. */
void reserve_recover_debt(vel_reserve *r);
void reserve_set_segments(vel_reserve *r, reserve_segments segments);
/* Like reserve_fit, after the log has grown by `bytes`. */
void reserve_grow(vel_reserve *r, uint64_t bytes);
/* The disk space that reserve_grow would require. */
uint64_t reserve_shortfall(vel_reserve *r, uint64_t bytes);
/* Whether a frame may borrow `bytes`. If so, they count against the allowance. */
bool reserve_admit(vel_reserve *r, reserve_use use, uint64_t bytes);
/* Whether the manifest can grow by `bytes`, and still be replaced afterwards. */
bool reserve_admit_metadata(vel_reserve *r, uint64_t bytes);
void reserve_begin_pass(vel_reserve *r);
/* Call after a full compaction. It cancels the earlier debt, which no further pass would repay. */
void reserve_renew_allowance(vel_reserve *r);
/* Call after every attempt of an operation, and repeat the operation while it returns true. Each
 * retry shrinks the file. failed: the attempt set *error (may be NULL), and is safe to repeat. */
bool reserve_retry(reserve_loan *loan, bool failed, const vel_error *error);

#endif
