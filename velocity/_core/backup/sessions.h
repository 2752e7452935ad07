/* sessions.h: the file SESSIONS, which identifies the history that a data directory contains.
 *
 * Sequence numbers and log addresses repeat when a directory is replaced by an earlier copy of
 * itself, or when a power failure loses the end of the log. Histories diverge only when the
 * database is opened, so each open for writing begins a session with a random id. A session and a
 * log position together identify one state of the documents. docs/internals/formats.md specifies
 * the bytes.
 *
 * If the file is corrupt, the next backup is a full one.
 *
 * Threads: works on its arguments, and reads or writes the file: without the GIL.
 */
#ifndef VEL_SESSIONS_H
#define VEL_SESSIONS_H

#include "log/directory.h"

/* The session that created the database, and all those of releases that recorded none. */
#define SESSION_FIRST 0
/* These bits are set in the id of every other session, to distinguish it from random bytes. */
#define SESSION_MARK ((uint64_t)0xFFFF << 48)

typedef struct {
    uint64_t id;
    uint64_t seq, address;  /* a log position: the last sequence number and the next address */
} session_position;

/* Record a new session that starts at this position. The caller syncs the directory before the
 * session writes to the log. Requires: the directory's lock. */
vel_status sessions_begin(const vel_directory *in, uint64_t seq, uint64_t address,
                          vel_error *error);
/* The id of the latest session that had begun when the log reached `seq`. */
vel_status sessions_find(const vel_directory *in, uint64_t seq, uint64_t *id, vel_error *error);
/* *contains: the session is recorded, and no later one began before this position in it. */
vel_status sessions_contain(const vel_directory *in, const session_position *position,
                            bool *contains, vel_error *error);

#endif
