/* readers.h: keeps the owner of a directory from erasing field names while a read-only process has
 * it open (compaction/erase_names.h).
 *
 * Each side takes a shared open file description lock on its own byte of the directory, and then
 * looks for the other's. So at least one sees the other. That needs no file and no write
 * permission, works within one process, and ends when the directory is closed or the process exits.
 *
 * Threads: one at a time for each open directory.
 */
#ifndef VEL_READERS_H
#define VEL_READERS_H

#include "log/directory.h"

/* Announce a reader, and wait for an exclusion to end. Returns VEL_OK, also if the file system has
 * no such locks, or VEL_BUSY after five seconds. */
vel_status readers_join(const vel_directory *in);
/* Make new readers wait. Returns false, and has no effect, if there may be a reader. */
bool readers_exclude(const vel_directory *in);
/* End an exclusion. */
void readers_admit(const vel_directory *in);

#endif
