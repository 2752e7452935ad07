/* pins.h: history pins, which let any process retain log history in a data directory.
 *
 * A pin is a shared lock on one byte of the empty file WATCHES. The byte's offset is a sequence
 * number, and compaction keeps the frames after it (changes_held). These are open file description
 * locks: the kernel releases them when their process exits, they need no disk space, and they are
 * visible to an owner in the same process.
 *
 * Pins are best effort. Without one, a watch that compaction overtakes raises HistoryLostError.
 *
 * Thread-safe; one thread at a time uses a pin.
 */
#ifndef VEL_PINS_H
#define VEL_PINS_H

#include "log/directory.h"

/* Pin all history of the directory at `path`. Returns the pin, a descriptor for file_close, or -1
 * on failure. */
int pin_open(const char *path);
/* Pin only the frames after `seq`. */
void pin_move(int pin, uint64_t seq);

/* The lowest pinned sequence number that is at least `from`; UINT64_MAX: none. */
uint64_t pins_lowest(const vel_directory *in, uint64_t from);

#endif
